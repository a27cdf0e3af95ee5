//! The stages of a CA rotation, and the stage that each kind of run leads to.
//!
//! ```text
//! before    plain run   --new-ca   --retire-old-ca   --old-ca-retired
//! Settled   Settled     Both       refused           Settled
//! Both      Both        Both       Leaving           refused
//! Leaving   Leaving     refused    Leaving           Settled
//! ```
//! The stage determines which CAs are trusted (`authorities`). The run's option determines which commands are printed (`steps`).
//!
//! Knows: the order of the runs. Must not know: keys, files and commands.

/// What a run was told to do about the CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaChange {
    /// Nothing.
    None,
    /// Have a new one trusted beside the old one.
    Begin,
    /// Have the new one sign everything, and the old one go.
    End,
    /// Every machine has done so.
    Ended,
}

/// How far a cluster is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaStage {
    /// There is one CA.
    Settled,
    /// A new one is trusted beside the one that signs.
    Both,
    /// The new one signs. Machines may still show certificates by the old one: nobody has said yet that none does.
    Leaving,
}

impl CaStage {
    /// How far it is after a run.
    ///
    /// # Errors
    /// With what comes before that, where machines would refuse each other.
    pub fn after(self, change: CaChange) -> Result<Self, &'static str> {
        match (self, change) {
            (stage, CaChange::None) => Ok(stage),
            (Self::Settled | Self::Both, CaChange::Begin) => Ok(Self::Both),
            (Self::Both | Self::Leaving, CaChange::End) => Ok(Self::Leaving),
            (Self::Settled | Self::Leaving, CaChange::Ended) => Ok(Self::Settled),
            (Self::Leaving, CaChange::Begin) => Err(
                "computers may still use the previous CA: run --retire-old-ca again and all the commands it prints, \
                 then run --new-ca",
            ),
            (Self::Settled, CaChange::End) => {
                Err("there is no new CA yet: run --new-ca to create one and make every computer trust it")
            }
            (Self::Both, CaChange::Ended) => Err(
                "the old CA still signs certificates: run --retire-old-ca and the commands it prints, of which \
                     this is the last",
            ),
        }
    }
}

impl CaChange {
    /// The option that says it.
    pub fn option(self) -> Option<&'static str> {
        match self {
            Self::None => None,
            Self::Begin => Some("--new-ca"),
            Self::End => Some("--retire-old-ca"),
            Self::Ended => Some("--old-ca-retired"),
        }
    }

    /// Whether its commands come before those of earlier runs that nobody has run yet. Those copy the folders of machines, which
    /// have certificates by the new CA since `End`: no machine may show one before all others trust it.
    pub fn precedes_earlier(self) -> bool {
        self == Self::End
    }
}

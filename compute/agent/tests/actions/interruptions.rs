//! Makes libvirt fail at its first call, then at its second and so on, and kills the agent each time. Every step begins with a
//! call, so this interrupts an action before and within each step.

use super::*;

struct Trial {
    site: Site,
    agent: Option<Killable>,
    calls: u32,
    interrupted: bool,
}

impl Trial {
    async fn new() -> Self {
        let (site, agent) = started().await;
        Self {
            site,
            agent: Some(agent),
            calls: 0,
            interrupted: true,
        }
    }

    /// False after a round whose actions all ended before their interruption.
    fn next_round(&mut self) -> bool {
        self.calls += 1;
        assert!(self.interrupted || self.calls > 5, "nothing was interrupted");
        std::mem::take(&mut self.interrupted)
    }

    async fn run<T>(&mut self, action: impl AsyncFnOnce(&Site) -> T) -> T {
        let site = &self.site;
        site.driver.limit_calls(Some(self.calls));
        let mut action = std::pin::pin!(action(site));
        let ended = tokio::select! {
            biased;
            result = &mut action => Some(result),
            () = eventually("an interruption", async || site.driver.list().is_err()) => None,
        };
        kill(self.agent.take().unwrap());
        site.driver.limit_calls(None);
        self.agent = Some(site.agent());
        self.interrupted |= ended.is_none();
        match ended {
            Some(result) => result,
            None => action.await,
        }
    }

    async fn operate(&mut self, kind: OperationKind, change: impl FnOnce(&mut Machine)) {
        let boots = self.site.driver.boots(ID) + u32::from(kind != ConfirmResize);
        assert_eq!(
            self.run(async |site| site.operate(kind, change).await).await,
            Ok(Power::Running)
        );
        assert_eq!(self.site.driver.boots(ID), boots);
    }

    #[track_caller]
    fn expect(&self, root: (u8, u64), files: &str) {
        assert_eq!(
            (self.site.root(), &*self.site.extra_files()),
            (root, files),
            "call {}",
            self.calls
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rebuild() {
    let mut trial = Trial::new().await;
    while trial.next_round() {
        let image = trial.site.image_of(DiskFormat::Raw, trial.calls.try_into().unwrap());
        trial.site.write(ROOT, 1);
        trial.operate(Rebuild, |row| row.image = image.clone()).await;
        trial.expect((0, 1), "");
        assert_eq!(trial.site.drives(), "disk.qcow2* config.iso");
        assert!(
            trial
                .site
                .files("images")
                .iter()
                .all(|name| name.starts_with(&image.digest))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_that_cannot_start() {
    let mut trial = Trial::new().await;
    let (before, image) = (trial.site.row(), trial.site.image_of(DiskFormat::Raw, 1));
    let plan = trial.site.driver.plan(ID);
    trial.site.driver.refuse_starts(true);
    while trial.next_round() {
        let result = trial
            .run(async |site| site.operate(Rebuild, |row| row.image = image.clone()).await)
            .await;
        assert_eq!(
            result.unwrap_err(),
            "the host could not start the VM; an operator can see why it failed"
        );
        trial.expect((1, 1), "");
    }
    trial.site.driver.refuse_starts(false);
    trial.site.reach(Event::Running, |row| *row = before).await;
    assert_eq!(trial.site.driver.plan(ID), plan);
    assert_eq!(trial.site.drives(), "disk.qcow2* config.iso");
}

#[tokio::test(flavor = "multi_thread")]
async fn resize_and_revert() {
    let mut trial = Trial::new().await;
    while trial.next_round() {
        trial
            .operate(Resize, |row| (row.root_gib, row.swap_mib, row.vcpus) = (2, 1, 2))
            .await;
        trial.expect((1, 2), "disk.old swap.raw");
        assert_eq!(trial.site.driver.plan(ID).unwrap().vcpus, 2);
        trial.site.write(ROOT, 2);
        trial
            .operate(RevertResize, |row| (row.root_gib, row.swap_mib, row.vcpus) = (1, 0, 1))
            .await;
        trial.expect((1, 1), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn confirm() {
    let mut trial = Trial::new().await;
    for calls in 0..6 {
        trial.calls = calls;
        trial.site.operate(Resize, |row| row.root_gib += 1).await.unwrap();
        trial.site.write(ROOT, 2);
        trial.operate(ConfirmResize, |_| ()).await;
        trial.expect((2, u64::from(calls) + 2), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rescue_and_unrescue() {
    let mut trial = Trial::new().await;
    let image = trial.site.image_of(DiskFormat::Raw, 1);
    while trial.next_round() {
        trial.operate(Rescue, |row| row.rescue = Some(image.clone())).await;
        assert_eq!(trial.site.drives(), "rescue.qcow2* config.iso disk.qcow2");
        trial.operate(Unrescue, |row| row.rescue = None).await;
        assert_eq!(trial.site.drives(), "disk.qcow2* config.iso");
        trial.expect((1, 1), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_and_suspend() {
    let mut trial = Trial::new().await;
    while trial.next_round() {
        for (wanted, event, power) in [
            (Wanted::Paused, Event::Paused, Power::Paused),
            (Wanted::Running, Event::Running, Power::Running),
            (Wanted::Suspended, Event::Suspended, Power::Stopped),
            (Wanted::Running, Event::Running, Power::Running),
        ] {
            trial
                .run(async |site| site.reach(event, |row| row.wanted = wanted).await)
                .await;
            assert_eq!((trial.site.power(), trial.site.driver.boots(ID)), (Some(power), 1));
            assert_eq!(trial.site.driver.nics(ID).unwrap()[0].up, wanted != Wanted::Suspended);
        }
    }
}

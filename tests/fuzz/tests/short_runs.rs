//! Runs every target briefly with a fixed seed, starting with the regression inputs from earlier runs.

use fuzz::{Campaign, targets};

/// Inputs per target. `./dev test --full` tries many more, with the optimised build.
const INPUTS: u64 = 2_000;
/// What decides chance.
const SEED: u64 = 20_260_101;

#[test]
fn no_parser_breaks_a_rule() {
    for target in targets() {
        let mut campaign = Campaign::new(&target, SEED);
        let told = |finding: fuzz::Finding| panic!("{}: {}: {:?}", target.name, finding.why, finding.input);
        campaign.seeds().unwrap_or_else(told);
        for input in fuzz::regressions(&target) {
            campaign.one(input).unwrap_or_else(told);
        }
        campaign.mutated(INPUTS).unwrap_or_else(told);
        assert!(campaign.outcomes() > 3, "{}: the seeds lead nowhere", target.name);
    }
}

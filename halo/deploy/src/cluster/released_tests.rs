//! Tests that a `hosts.toml` written for an earlier release keeps its meaning.

use recordings::values;

use super::hosts::Hosts;

#[test]
fn every_key_and_default_of_a_release_stays() {
    values::assert_settings(
        "../../tests/acceptance/released/{}-settings/hosts",
        |text| toml::from_str(text).expect("TOML"),
        |text| serde_json::to_value(Hosts::read(text.as_bytes()).expect("accepted")).expect("JSON"),
    );
}

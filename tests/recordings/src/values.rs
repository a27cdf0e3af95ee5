//! Compares JSON and configuration files with those of a release.

use serde_json::Value;

use super::lists;

/// Panics unless every value of `before` is in `now`, which may have more keys.
pub fn assert_keeps(before: &Value, now: &Value, name: &str) {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            for (key, value) in before {
                let name = format!("{name}.{key}");
                let found = now.get(key).unwrap_or_else(|| panic!("{name} is missing"));
                assert_keeps(value, found, &name);
            }
        }
        // The default is "all roles", and those grow.
        (Value::Array(before), Value::Array(now)) if name.ends_with(".machine.roles") => {
            assert!(before.iter().all(|role| now.contains(role)), "{name}: {now:?}");
        }
        (Value::Array(before), Value::Array(now)) if before.len() == now.len() => {
            for (before, now) in before.iter().zip(now) {
                assert_keeps(before, now, name);
            }
        }
        _ => assert_eq!(before, now, "{name}"),
    }
}

/// Holds a configuration file to every release's keys and defaults.
///
/// ```text
/// START-every.toml      every key, with a value that is not its default
/// START-fewest.toml     the required keys
/// START-defaults.json   what the release made of those; null is a key that is not set
/// ```
/// `plain` parses TOML as it is, `understood` gives what the program makes of it.
pub fn assert_settings(start: &str, plain: fn(&str) -> Value, understood: impl Fn(&str) -> Value) {
    let [every, fewest, defaults] = ["every.toml", "fewest.toml", "defaults.json"].map(|end| format!("{start}-{end}"));
    lists::record(&defaults, |release| {
        let every = lists::read(&every, release);
        assert_keeps(&understood(&every), &plain(&every), "every.toml must have every key: ");
        format!("{:#}\n", understood(&lists::read(&fewest, release)))
    });
    for (release, text) in lists::recorded(&every) {
        assert_keeps(
            &plain(&text),
            &understood(&text),
            &format!("key of release {release}: "),
        );
        let before = serde_json::from_str(&lists::read(&defaults, &release)).expect("JSON");
        let now = understood(&lists::read(&fewest, &release));
        assert_keeps(&before, &now, &format!("default of release {release}: "));
    }
}

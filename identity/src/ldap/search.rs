//! Builds LDAP searches and parses their entries. All external input is escaped (RFC 4515).

use std::collections::HashMap;

use ldap3::{SearchEntry, ldap_escape, parse_filter};
use url::Url;

use super::{LdapOptions, LdapSetupError};

/// A user as the directory has them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Person {
    pub(crate) dn: String,
    /// The value of the attribute that stays the same.
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) mail: Option<String>,
}

/// Who is found under a name or an id.
pub(crate) enum Found {
    Nobody,
    One(Person),
    /// More than one, so nobody knows who is meant.
    Several,
}

/// A group as the directory has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LdapGroup {
    pub(crate) id: String,
    pub(crate) name: String,
}

/// What of the settings cannot work as it was meant, in sentences. The process serves all the rest.
pub(super) fn doubts(options: &LdapOptions) -> Vec<&'static str> {
    let mut found = Vec::new();
    if options.bind_dn.is_some()
        && options
            .bind_password
            .as_ref()
            .is_none_or(|password| password.is_empty())
    {
        found.push("`bind_dn` has no password (`bind_password_file`), so searches are anonymous");
    }
    if options.bind_dn.is_none() && options.bind_password.is_some() {
        found.push("`bind_password_file` has no effect without `bind_dn`");
    }
    if options.entries_max == 0 {
        found.push("`entries_max` is 0, so searches return no users");
    }
    if options.user_base.is_empty() {
        found.push("`user_base` is empty, and most directories have no users at their root");
    }
    found
}

/// Refuses settings that cannot work, or that would send passwords in the open.
pub(super) fn check(options: &LdapOptions) -> Result<(), LdapSetupError> {
    let wrong = || LdapSetupError::Url(options.url.clone());
    let url = Url::parse(&options.url).map_err(|_| wrong())?;
    let here = http_client::is_loopback(url.host_str().ok_or_else(wrong)?);
    match url.scheme() {
        "ldaps" => {}
        "ldap" if options.start_tls || here => {}
        "ldap" => return Err(LdapSetupError::Open(options.url.clone())),
        _ => return Err(wrong()),
    }
    for filter in [&options.user_filter, &options.group_filter] {
        if !filter.starts_with('(') || parse_filter(filter).is_err() {
            return Err(LdapSetupError::Filter(filter.clone()));
        }
    }
    let attributes = [
        &options.user_id_attribute,
        &options.user_name_attribute,
        &options.user_mail_attribute,
        &options.group_id_attribute,
        &options.group_name_attribute,
        &options.group_member_attribute,
    ];
    for attribute in attributes {
        let plain = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
        if !attribute.bytes().all(plain) || !attribute.starts_with(|c: char| c.is_ascii_alphabetic()) {
            return Err(LdapSetupError::Attribute(attribute.clone()));
        }
    }
    Ok(())
}

fn and(kind: &str, attribute: &str, value: &str) -> String {
    format!("(&{kind}({attribute}={}))", ldap_escape(value))
}

/// Users of that name; all without one.
pub(super) fn users(options: &LdapOptions, name: Option<&str>) -> String {
    name.map_or_else(|| options.user_filter.clone(), |name| users_named(options, name))
}

pub(super) fn users_named(options: &LdapOptions, name: &str) -> String {
    and(&options.user_filter, &options.user_name_attribute, name)
}

/// Users with that id: the value itself, or the bytes that it is the hex of ([`value`]), as Active Directory's are.
pub(super) fn user_with_id(options: &LdapOptions, id: &str) -> String {
    let (filter, attribute) = (&options.user_filter, &options.user_id_attribute);
    match hex::decode(id) {
        Ok(bytes) if !bytes.is_empty() => {
            let bytes: String = bytes.iter().map(|byte| format!("\\{byte:02x}")).collect();
            let text = ldap_escape(id);
            format!("(&{filter}(|({attribute}={text})({attribute}={bytes})))")
        }
        _ => and(filter, attribute, id),
    }
}

/// Whether an entry is the one with that id, and not one whose text another id is the hex of. Directories compare text
/// without case.
pub(super) fn has_id(options: &LdapOptions, entry: &SearchEntry, id: &str) -> bool {
    let texts = values(&entry.attrs, &options.user_id_attribute);
    let bytes = values(&entry.bin_attrs, &options.user_id_attribute);
    texts.iter().any(|text| text.to_lowercase() == id.to_lowercase()) || bytes.iter().any(|one| hex::encode(one) == id)
}

/// Groups of that name; all without one.
pub(super) fn groups(options: &LdapOptions, name: Option<&str>) -> String {
    match name {
        Some(name) => and(&options.group_filter, &options.group_name_attribute, name),
        None => options.group_filter.clone(),
    }
}

/// The groups of somebody.
pub(super) fn groups_of(options: &LdapOptions, person: &Person) -> String {
    let member = if options.members_are_dns {
        &person.dn
    } else {
        &person.name
    };
    and(&options.group_filter, &options.group_member_attribute, member)
}

pub(super) fn user_attributes(options: &LdapOptions) -> Vec<String> {
    vec![
        options.user_id_attribute.clone(),
        options.user_name_attribute.clone(),
        options.user_mail_attribute.clone(),
    ]
}

pub(super) fn group_attributes(options: &LdapOptions) -> Vec<String> {
    vec![options.group_id_attribute.clone(), options.group_name_attribute.clone()]
}

/// An entry that is nobody's, below where users are.
pub(super) fn nobody(options: &LdapOptions) -> String {
    format!(
        "{}=nobody-of-this-name,{}",
        options.user_name_attribute, options.user_base
    )
}

pub(super) fn person(options: &LdapOptions, entry: &SearchEntry) -> Option<Person> {
    Some(Person {
        dn: entry.dn.clone(),
        id: value(entry, &options.user_id_attribute)?,
        name: value(entry, &options.user_name_attribute)?,
        mail: value(entry, &options.user_mail_attribute),
    })
}

pub(super) fn team(options: &LdapOptions, entry: &SearchEntry) -> Option<LdapGroup> {
    Some(LdapGroup {
        id: value(entry, &options.group_id_attribute)?,
        name: value(entry, &options.group_name_attribute)?,
    })
}

/// The first value of an attribute; names of attributes are compared without case. One that is no text (an object's GUID
/// say) is shown in hex.
fn value(entry: &SearchEntry, attribute: &str) -> Option<String> {
    let text = values(&entry.attrs, attribute).first().cloned();
    let bytes = || values(&entry.bin_attrs, attribute).first().map(hex::encode);
    text.or_else(bytes).filter(|value| !value.is_empty())
}

fn values<'a, T>(attributes: &'a HashMap<String, Vec<T>>, wanted: &str) -> &'a [T] {
    let found = attributes.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
    found.map_or(&[], |(_, values)| values.as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options() -> LdapOptions {
        LdapOptions::new("corp", "ldap://127.0.0.1", "ou=people,dc=x")
    }

    #[test]
    fn sec_1_names_cannot_change_a_filter() {
        let filter = users_named(&options(), "*)(uid=admin))(|(uid=\\\0");
        assert_eq!(
            filter,
            "(&(objectClass=inetOrgPerson)(uid=\\2a\\29\\28uid=admin\\29\\29\\28|\\28uid=\\5c\\00))"
        );
        assert!(parse_filter(&filter).is_ok());
    }

    /// An `objectGUID` is looked for by its bytes, and an id that only looks like hex finds nobody else.
    #[test]
    fn a_binary_id_is_found_again() {
        let options = LdapOptions {
            user_id_attribute: "objectGUID".into(),
            ..options()
        };
        let guid = vec![0x90, 0x39, 0x5f, 0x00];
        let filter = user_with_id(&options, "90395f00");
        let both = "(|(objectGUID=90395f00)(objectGUID=\\90\\39\\5f\\00))";
        assert_eq!(filter, format!("(&(objectClass=inetOrgPerson){both})"));
        assert!(parse_filter(&filter).is_ok());
        assert!(!user_with_id(&options, "alice").contains("(|"));

        let entry = |texts: &[&str], bytes: &[Vec<u8>]| SearchEntry {
            dn: "cn=x".into(),
            attrs: HashMap::from([("objectguid".into(), texts.iter().map(ToString::to_string).collect())]),
            bin_attrs: HashMap::from([("objectGUID".into(), bytes.to_vec())]),
        };
        let (binary, ab, number) = (entry(&[], &[guid]), entry(&["ab"], &[]), entry(&["6162"], &[]));
        assert!(has_id(&options, &binary, "90395f00") && !has_id(&options, &binary, "90395f01"));
        assert!(has_id(&options, &number, "6162") && !has_id(&options, &ab, "6162"));
        assert!(has_id(&options, &ab, "AB"), "text is compared without case");
    }

    #[test]
    fn sec_1_passwords_do_not_travel_in_the_open() {
        let with = |url: &str, start_tls| LdapOptions {
            url: url.into(),
            start_tls,
            ..options()
        };
        for (url, start_tls) in [
            ("ldap://localhost:389", false),
            ("ldap://127.0.0.1", false),
            ("ldap://[::1]:389", false),
            ("ldap://directory.example", true),
            ("ldaps://directory.example", false),
        ] {
            assert!(check(&with(url, start_tls)).is_ok(), "{url}");
        }
        assert!(matches!(
            check(&with("ldap://directory.example", false)),
            Err(LdapSetupError::Open(_))
        ));
        for url in ["", "http://x", "directory.example", "ldap://"] {
            assert!(matches!(check(&with(url, true)), Err(LdapSetupError::Url(_))), "{url}");
        }
    }

    #[test]
    fn settings_that_cannot_work_are_named() {
        let password = |text: &str| Some(text.to_owned().into());
        for (bind_dn, bind_password, wanted) in [
            (None, None, 0),
            (Some("cn=halo"), password("secret"), 0),
            (Some("cn=halo"), None, 1),
            (Some("cn=halo"), password(""), 1),
            (None, password("secret"), 1),
        ] {
            let options = LdapOptions {
                bind_dn: bind_dn.map(str::to_owned),
                bind_password,
                ..options()
            };
            assert_eq!(doubts(&options).len(), wanted, "{bind_dn:?}");
        }
    }

    #[test]
    fn settings_that_are_no_filter_or_attribute_are_refused() {
        for filter in ["", "uid=x", "(uid=x", "(&)x"] {
            let options = LdapOptions {
                user_filter: filter.into(),
                ..options()
            };
            assert!(matches!(check(&options), Err(LdapSetupError::Filter(_))), "{filter}");
        }
        for attribute in ["", "uid)(x", "1", "a b"] {
            let options = LdapOptions {
                user_id_attribute: attribute.into(),
                ..options()
            };
            assert!(
                matches!(check(&options), Err(LdapSetupError::Attribute(_))),
                "{attribute}"
            );
        }
    }
}

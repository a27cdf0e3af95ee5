//! Reads a request's XML by the rules of XML and by its schema, or refuses all of it. s3s gets the result in a plain form that it
//! cannot misread: no CDATA, prefixes or character references.
//!
//! Beyond XML 1.0, control characters are allowed, because keys may contain them.

use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesRef, BytesStart, Event};
use quick_xml::name::{NamespaceResolver, ResolveResult};
use s3s::S3Error;
use s3s::dto::{Timestamp, TimestampFormat};

use super::errors::malformed;
use super::xml_schema::{self, Content, Schema};

/// Enough for 10,000 parts with all their fields.
const ELEMENTS_MAX: usize = 100_000;
const ATTRIBUTES_MAX: usize = 16;
/// Bounds the namespace, which is compared for each element.
const START_TAG_BYTES_MAX: usize = 1024;
/// The longest text of one element, in bytes.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// How a schema says how often a child may occur.
const MARKS: [char; 3] = ['*', '+', '!'];
/// How much of a name or value an error message quotes, in characters.
const QUOTED_CHARS_MAX: usize = 64;

/// An element that its schema allows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Element {
    pub(crate) name: &'static str,
    /// The attribute `xsi:type`, which only a grantee has.
    kind: Option<String>,
    pub(crate) text: String,
    pub(crate) children: Vec<Element>,
}

impl Element {
    /// The first child of that name.
    pub(crate) fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name == name)
    }

    pub(crate) fn text_of(&self, child: &str) -> Option<String> {
        self.child(child).map(|child| child.text.clone())
    }

    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// The element as s3s reads it.
    pub(crate) fn to_xml(&self) -> String {
        let mut xml = String::new();
        self.write(&mut xml);
        xml
    }

    fn write(&self, xml: &mut String) {
        xml.extend(["<", self.name]);
        if let Some(kind) = &self.kind {
            xml.extend([" xsi:type=\"", kind, "\""]);
        }
        xml.push('>');
        for character in self.text.chars() {
            match character {
                '&' => xml.push_str("&amp;"),
                '<' => xml.push_str("&lt;"),
                other => xml.push(other),
            }
        }
        for child in &self.children {
            child.write(xml);
        }
        xml.extend(["</", self.name, ">"]);
    }
}

/// Reads a document.
pub(crate) fn read(bytes: &[u8], schema: Schema) -> Result<Element, S3Error> {
    let read = text::read(bytes).map_err(|cause| cause.to_string());
    read.and_then(|text| Parser::new(text).document(schema))
        .map_err(malformed)
}

/// The events that matter, with references resolved and line ends normalized.
enum Item<'a> {
    Start(BytesStart<'a>),
    End,
    Text(String),
    Eof,
}

struct Parser<'a> {
    reader: Reader<&'a [u8]>,
    /// `NsReader` would read a tag's attributes before its length is checked, in quadratic time if they repeat.
    resolver: NamespaceResolver,
    is_ascii: bool,
    elements: usize,
    /// The root's namespace. Clients use several variants of AWS's, or none.
    namespace: Option<String>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Self {
        let mut reader = Reader::from_str(text);
        reader.config_mut().expand_empty_elements = true;
        reader.config_mut().check_comments = true;
        Self {
            reader,
            resolver: NamespaceResolver::default(),
            is_ascii: text.is_ascii(),
            elements: 0,
            namespace: None,
        }
    }

    fn document(&mut self, schema: Schema) -> Result<Element, String> {
        let mut root = None;
        loop {
            match self.next()? {
                Item::Start(start) if root.is_none() => {
                    let name = start.local_name().into_inner();
                    if !schema.has_root(name) {
                        return Err(format!("the root element is {}, not {}", quoted(name), schema.root));
                    }
                    root = self.element(&start, schema.root, schema.content)?;
                }
                // Some C clients send the NUL that ends their string.
                Item::Text(text) if text.trim_end_matches('\0').trim_ascii().is_empty() => {}
                Item::Eof => return root.ok_or_else(|| format!("the element {} is missing", schema.root)),
                _ => return Err("there is content outside the root element".to_owned()),
            }
        }
    }

    /// Reads up to the end tag. `None`: the element counts as absent. The schema bounds the depth of the recursion.
    fn element(&mut self, start: &BytesStart, name: &'static str, content: Content) -> Result<Option<Element>, String> {
        let mut element = Element {
            name,
            kind: type_attribute(start)?.filter(|_| name == "Grantee"),
            ..Element::default()
        };
        let allowed = if let Content::Group(children) = content {
            children
        } else {
            &[]
        };
        let mut seen = vec![false; allowed.len()];
        loop {
            match self.next()? {
                Item::Start(start) => {
                    let given = start.local_name().into_inner();
                    let given = if given == "MFADelete" { "MfaDelete" } else { given };
                    let at = allowed
                        .iter()
                        .position(|(child, _)| child.trim_end_matches(MARKS) == given);
                    let at = at.ok_or_else(|| format!("the element {} is not supported in {name}", quoted(given)))?;
                    let (child, content) = allowed[at];
                    if std::mem::replace(&mut seen[at], true) && !child.ends_with(['*', '+']) {
                        return Err(format!("{name} has more than one {given}"));
                    }
                    let child = self.element(&start, child.trim_end_matches(MARKS), content)?;
                    element.children.extend(child);
                }
                Item::Text(text) if allowed.is_empty() => {
                    if element.text.len() + text.len() > TEXT_BYTES_MAX {
                        return Err(format!("the text of {name} is longer than {TEXT_BYTES_MAX} bytes"));
                    }
                    element.text.push_str(&text);
                }
                Item::Text(text) if text.trim_ascii().is_empty() => {}
                Item::Text(_) => return Err(format!("{name} contains text")),
                Item::End => {
                    let mut missing = allowed
                        .iter()
                        .zip(seen)
                        .filter(|((child, _), seen)| child.ends_with(['+', '!']) && !seen);
                    return match missing.next() {
                        Some(((child, _), _)) => Err(format!("{name} has no {}", child.trim_end_matches(MARKS))),
                        None => typed(element, content),
                    };
                }
                Item::Eof => return Err(format!("the document ends inside {name}")),
            }
        }
    }

    fn next(&mut self) -> Result<Item<'a>, String> {
        loop {
            let event = self.reader.read_event();
            return Ok(match event.map_err(|cause| quoted(&cause.to_string()))? {
                Event::Start(start) | Event::Empty(start) => {
                    self.admit(&start)?;
                    Item::Start(start)
                }
                Event::End(_) => {
                    self.resolver.pop();
                    Item::End
                }
                Event::Text(text) if text.contains("]]>") => return Err("]]> is outside a CDATA section".to_owned()),
                Event::Text(text) => Item::Text(text.xml10_content().into_owned()),
                Event::CData(text) => Item::Text(text.xml10_content().into_owned()),
                Event::GeneralRef(reference) => Item::Text(resolved(&reference)?),
                Event::DocType(_) => return Err("a DOCTYPE is not allowed".to_owned()),
                Event::Decl(declaration) => {
                    let encoding = declaration.encoding().transpose().map_err(|cause| cause.to_string())?;
                    let is_utf8 = encoding.is_none_or(|name| name.replace('-', "").eq_ignore_ascii_case("utf8"));
                    if !is_utf8 && !self.is_ascii {
                        return Err("the document declares an encoding other than UTF-8".to_owned());
                    }
                    continue;
                }
                Event::Comment(_) | Event::PI(_) => continue,
                Event::Eof => Item::Eof,
            });
        }
    }

    /// Counts an element and checks its namespace.
    fn admit(&mut self, start: &BytesStart) -> Result<(), String> {
        self.elements += 1;
        if self.elements > ELEMENTS_MAX {
            return Err(format!("the document has more than {ELEMENTS_MAX} elements"));
        }
        if start.len() > START_TAG_BYTES_MAX {
            return Err(format!("a start tag is longer than {START_TAG_BYTES_MAX} bytes"));
        }
        self.resolver.push(start).map_err(|cause| quoted(&cause.to_string()))?;
        match self.resolver.resolve_element(start.name()).0 {
            ResolveResult::Unbound => Ok(()),
            ResolveResult::Bound(given) if self.namespace.get_or_insert_with(|| given.0.to_owned()) == given.0 => {
                Ok(())
            }
            _ => Err(format!(
                "the element {} is in an unknown namespace",
                quoted(start.name().0)
            )),
        }
    }
}

/// Checks the attributes and returns the value of `type`.
fn type_attribute(start: &BytesStart) -> Result<Option<String>, String> {
    let mut kind = None;
    for (count, attribute) in start.attributes().enumerate() {
        let attribute = attribute.map_err(|cause| cause.to_string())?;
        if count == ATTRIBUTES_MAX {
            return Err(format!("an element has more than {ATTRIBUTES_MAX} attributes"));
        }
        let is_word = attribute.value.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if attribute.key.local_name().into_inner() == "type" && is_word {
            kind = Some(attribute.value.into_owned());
        }
    }
    Ok(kind)
}

fn resolved(reference: &BytesRef) -> Result<String, String> {
    let character = reference.resolve_char_ref().ok().flatten().map(String::from);
    let text = character.or_else(|| resolve_xml_entity(reference).map(str::to_owned));
    text.ok_or_else(|| format!("the reference &{}; is not defined", quoted(reference)))
}

/// Writes an element's text in the one form that s3s reads.
fn typed(mut element: Element, content: Content) -> Result<Option<Element>, String> {
    let (name, token) = (element.name, element.text.trim_ascii());
    element.text = match content {
        Content::Text | Content::Group(_) => return Ok(Some(element)),
        Content::Echo => return Ok(None),
        Content::Default(value) if token.is_empty() || token.eq_ignore_ascii_case(value) => return Ok(None),
        Content::Default(value) => return Err(format!("{name} is supported only with the value {value}")),
        Content::OptionalToken | Content::Boolean | Content::Integer if token.is_empty() => return Ok(None),
        Content::Token | Content::OptionalToken
            if name.ends_with("Date") && Timestamp::parse(TimestampFormat::DateTime, token).is_err() =>
        {
            return Err(format!("{name} is not a time such as 2030-01-01T00:00:00Z"));
        }
        Content::Token | Content::OptionalToken => token.to_owned(),
        Content::Boolean => match token.to_ascii_lowercase().as_str() {
            "true" | "1" => "true".to_owned(),
            "false" | "0" => "false".to_owned(),
            _ => return Err(format!("{name} is neither true nor false")),
        },
        Content::Integer | Content::Long => match token.parse::<i64>() {
            Ok(number) if matches!(content, Content::Long) || i32::try_from(number).is_ok() => number.to_string(),
            _ => return Err(format!("{name} is not an integer")),
        },
    };
    Ok(Some(element))
}

fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}

/// For the fuzzer: the document of a DeleteObjects.
pub fn fuzz(bytes: &[u8]) -> String {
    use s3s::xml::{Deserialize, Deserializer};

    let root = match text::read(bytes).map(|text| Parser::new(text).document(xml_schema::DELETE)) {
        Ok(Ok(root)) => root,
        Ok(Err(reason)) => return reason.split(' ').take(2).collect(),
        Err(_) => return "no text".to_owned(),
    };
    let xml = root.to_xml();
    let Ok(delete) = s3s::dto::Delete::deserialize(&mut Deserializer::new(xml.as_bytes())) else {
        return "incomplete".to_owned();
    };
    let ours = root.children.iter().filter_map(|object| object.child("Key"));
    let theirs = delete.objects.iter().map(|object| &object.key);
    assert!(ours.map(|key| &key.text).eq(theirs), "s3s reads the same keys");
    format!("{} objects", delete.objects.len())
}

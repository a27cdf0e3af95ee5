//! A bounded XML tree. libvirt gets only what this module prints, so the two parsers cannot disagree about a document.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, bail, ensure};
use quick_xml::escape::{escape, unescape};
use quick_xml::events::{BytesStart, Event};

const EVENTS_MAX: usize = 20_000;
const DEPTH_MAX: usize = 12;
const TAG_BYTES_MAX: usize = 8 << 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Element {
    pub(super) name: String,
    pub(super) attributes: BTreeMap<String, String>,
    /// Empty if it has children.
    pub(super) text: String,
    pub(super) children: Vec<Element>,
}

impl Element {
    pub(super) fn new(name: &str, text: &str) -> Self {
        Self {
            name: name.into(),
            text: text.into(),
            ..Self::default()
        }
    }

    /// Ignores what follows the first element.
    pub(super) fn parse(xml: &str) -> anyhow::Result<Self> {
        let (mut reader, mut open) = (quick_xml::Reader::from_str(xml), Vec::<Self>::new());
        reader.config_mut().expand_empty_elements = true;
        for _ in 0..EVENTS_MAX {
            match (reader.read_event()?, open.last_mut()) {
                (Event::Start(tag), _) => open.push(Self::start(&tag)?),
                (Event::Text(text), Some(element)) => element.text.push_str(&text),
                (Event::GeneralRef(name), Some(element)) => element.text.push_str(&unescape(&format!("&{};", &*name))?),
                (Event::End(_), _) => {
                    let mut element = open.pop().context("the XML is malformed")?;
                    if !element.children.is_empty() {
                        element.text.clear();
                    }
                    match open.last_mut() {
                        Some(parent) => parent.children.push(element),
                        None => return Ok(element),
                    }
                }
                _ => bail!("the XML is not as libvirt prints it"),
            }
            ensure!(open.len() <= DEPTH_MAX, "the XML is nested too deeply");
        }
        bail!("the XML is too long")
    }

    fn start(tag: &BytesStart) -> anyhow::Result<Self> {
        ensure!(tag.len() <= TAG_BYTES_MAX, "an XML tag is too long");
        let mut element = Self::new(tag.name().0, "");
        for attribute in tag.attributes() {
            let attribute = attribute?;
            element.set(attribute.key.0, &unescape(&attribute.value)?);
        }
        Ok(element)
    }

    pub(super) fn set(&mut self, attribute: &str, value: &str) {
        self.attributes.insert(attribute.into(), value.into());
    }

    pub(super) fn get(&self, attribute: &str) -> Option<&str> {
        self.attributes.get(attribute).map(String::as_str)
    }

    pub(super) fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name == name)
    }

    pub(super) fn required(&self, name: &str) -> anyhow::Result<&Self> {
        self.child(name).with_context(|| format!("<{name}> is missing"))
    }

    pub(super) fn child_attribute(&self, child: &str, attribute: &str) -> Option<&str> {
        self.child(child)?.get(attribute)
    }

    pub(super) fn without(mut self, names: &[&str]) -> Self {
        self.children.retain(|child| !names.contains(&child.name.as_str()));
        self
    }
}

impl fmt::Display for Element {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "<{}", self.name)?;
        for (name, value) in &self.attributes {
            write!(to, " {name}='{}'", escape(value.as_str()))?;
        }
        if self.text.is_empty() && self.children.is_empty() {
            return to.write_str("/>");
        }
        write!(to, ">{}", escape(self.text.as_str()))?;
        self.children.iter().try_for_each(|child| write!(to, "{child}"))?;
        write!(to, "</{}>", self.name)
    }
}

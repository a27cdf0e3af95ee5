//! Reads another server's XML into a tree. Unlike a request, a response may have elements that Halo does not know.

use quick_xml::Reader;
use quick_xml::escape::{escape, resolve_xml_entity};
use quick_xml::events::Event;

use crate::Error;

const DEPTH_MAX: usize = 12;
const ELEMENTS_MAX: usize = 200_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Element {
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) children: Vec<Element>,
}

impl Element {
    /// A document that ends early is an error, so a cut listing never looks complete.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, Error> {
        Self::read(&String::from_utf8_lossy(bytes))
            .ok_or_else(|| Error::later("the response is not the XML of an S3 store"))
    }

    fn read(text: &str) -> Option<Self> {
        let (mut reader, mut open, mut count) = (Reader::from_str(text), vec![Self::default()], 0);
        reader.config_mut().expand_empty_elements = true;
        while open.len() <= DEPTH_MAX && count <= ELEMENTS_MAX {
            match reader.read_event().ok()? {
                Event::Start(start) => {
                    open.push(Self::leaf(start.local_name().into_inner(), ""));
                    count += 1;
                }
                Event::End(_) if open.len() == 2 => return open.pop(),
                Event::End(_) => {
                    let element = open.pop()?;
                    open.last_mut()?.children.push(element);
                }
                Event::Text(text) => open.last_mut()?.text.push_str(&text),
                Event::CData(text) => open.last_mut()?.text.push_str(&text),
                Event::GeneralRef(name) => match name.resolve_char_ref().ok()? {
                    Some(character) => open.last_mut()?.text.push(character),
                    None => open.last_mut()?.text.push_str(resolve_xml_entity(&name)?),
                },
                Event::Eof => break,
                _ => {}
            }
        }
        None
    }

    pub(crate) fn leaf(name: &str, text: impl ToString) -> Self {
        Self {
            name: name.to_owned(),
            text: text.to_string(),
            children: Vec::new(),
        }
    }

    pub(crate) fn group(name: &str, children: impl IntoIterator<Item = Self>) -> Self {
        Self {
            children: children.into_iter().collect(),
            ..Self::leaf(name, "")
        }
    }

    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// Empty if there is no such child.
    pub(crate) fn text_of<'a>(&'a self, child: &'a str) -> &'a str {
        self.all(child).next().map_or("", |child| &child.text)
    }

    pub(crate) fn to_xml(&self) -> String {
        let children: String = self.children.iter().map(Self::to_xml).collect();
        format!("<{0}>{1}{children}</{0}>", self.name, escape(&self.text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_or_endless_document_is_refused() {
        let whole = b"<?xml version=\"1.0\"?><A><B> x&amp;&#13;</B><C/></A>";
        assert_eq!(Element::parse(whole).unwrap().text_of("B"), " x&\r");
        assert!((0..whole.len()).all(|end| Element::parse(&whole[..end]).is_err()));
        assert!(Element::parse(["<A>".repeat(100), "</A>".repeat(100)].concat().as_bytes()).is_err());
    }
}

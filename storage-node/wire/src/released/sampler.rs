//! Generates a sample of any type that serde can deserialize, and reports which choices the type offered.
//!
//! Numbers and strings are derived from the names of their struct and field, and their size from their type. So swapping two
//! fields, or changing a field's type, changes the bytes. A field or variant may be renamed if it keeps its former name for
//! serde (`#[serde(rename = "…")]`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::{Error, MapDeserializer, SeqDeserializer, U32Deserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer, VariantAccess, Visitor,
};
use serde::forward_to_deserialize_any;

/// What a sample shows: the choice at each place where it is not the first. Written `place=choice place=choice`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Plan(BTreeMap<String, String>);

impl Plan {
    pub(super) fn parse(text: &str) -> Self {
        let words = text.split_whitespace().map(|word| word.split_once('=').unwrap());
        Self(
            words
                .map(|(place, choice)| (place.to_owned(), choice.to_owned()))
                .collect(),
        )
    }

    pub(super) fn with(&self, place: &str, choice: &str) -> Self {
        let mut plan = self.clone();
        plan.0.insert(place.to_owned(), choice.to_owned());
        plan
    }

    /// What it says at this place, else the first.
    pub(super) fn choose(&self, place: &str, of: Option<&str>, all: &[impl ToString]) -> Choice {
        let all: Vec<String> = all.iter().map(ToString::to_string).collect();
        let wanted = self.0.get(place);
        Choice {
            place: place.to_owned(),
            of: of.unwrap_or(place).to_owned(),
            taken: all.iter().position(|choice| Some(choice) == wanted).unwrap_or(0),
            all,
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<String> = self
            .0
            .iter()
            .map(|(place, choice)| format!("{place}={choice}"))
            .collect();
        f.write_str(&words.join(" "))
    }
}

/// An enum, an option or a truth value that was met.
pub(super) struct Choice {
    pub(super) place: String,
    /// What has these choices: an enum, wherever it stands; else the place.
    pub(super) of: String,
    pub(super) all: Vec<String>,
    /// The one that was taken.
    pub(super) taken: usize,
}

impl Choice {
    pub(super) fn taken(&self) -> (String, String) {
        (self.of.clone(), self.all[self.taken].clone())
    }
}

/// The value that the plan describes.
pub(super) fn sample<T: DeserializeOwned>(name: &str, plan: &Plan) -> (T, Vec<Choice>) {
    let met = RefCell::default();
    let sampler = Sampler {
        plan,
        met: &met,
        place: name.to_owned(),
    };
    let value = T::deserialize(sampler).unwrap_or_else(|error| panic!("{name}, {plan}: {error}"));
    (value, met.into_inner())
}

#[derive(Clone)]
struct Sampler<'a> {
    plan: &'a Plan,
    met: &'a RefCell<Vec<Choice>>,
    place: String,
}

impl Sampler<'_> {
    fn at(&self, place: String) -> Self {
        Self { place, ..self.clone() }
    }

    /// The fields of a struct, or of a variant with fields.
    fn fields(&self, owner: &str, names: &[&str]) -> SeqDeserializer<impl Iterator<Item = Self>, Error> {
        let fields = names.iter().map(|name| self.at(format!("{owner}.{name}")));
        SeqDeserializer::new(fields.collect::<Vec<_>>().into_iter())
    }

    fn elements(&self, count: usize) -> SeqDeserializer<impl Iterator<Item = Self>, Error> {
        let elements = (0..count).map(|at| self.at(format!("{}.{at}", self.place)));
        SeqDeserializer::new(elements.collect::<Vec<_>>().into_iter())
    }

    fn choose(&self, of: Option<&str>, all: &[&str]) -> usize {
        let choice = self.plan.choose(&self.place, of, all);
        let taken = choice.taken;
        self.met.borrow_mut().push(choice);
        taken
    }

    /// FNV-1a of the place, whose last letters are mixed into all bits.
    fn number(&self) -> u64 {
        let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01B3);
        let hash = self.place.bytes().fold(0xCBF2_9CE4_8422_2325, mix);
        (hash ^ (hash >> 32)).wrapping_mul(0xBF58_476D_1CE4_E5B9) >> 20
    }

    fn text(&self) -> String {
        self.place.rsplit('.').next().unwrap_or_default().to_owned()
    }
}

impl IntoDeserializer<'_, Error> for Sampler<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Sampler<'_> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("postcard or this sampler has no such type"))
    }

    forward_to_deserialize_any! { i8 i16 i32 i128 f32 f64 char unit unit_struct tuple_struct identifier ignored_any }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.choose(None, &["true", "false"]) == 0)
    }

    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u8(self.number().to_le_bytes()[0])
    }

    fn deserialize_u16<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u64((1 << 8) | (self.number() % (1 << 14)))
    }

    fn deserialize_u32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u64((1 << 16) | (self.number() % (1 << 21)))
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u64((1 << 32) | (self.number() % (1 << 35)))
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u128((1 << 64) | u128::from(self.number()))
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_i64(-(1 << 32) - i64::from(self.number().to_le_bytes()[0]))
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_string(self.text())
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_string(self.text())
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_byte_buf([self.text().as_bytes(), &[0xFF]].concat())
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.choose(None, &["Some", "None"]) {
            0 => visitor.visit_some(self),
            _ => visitor.visit_none(),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(SeqDeserializer::new(std::iter::once(self)))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.elements(len))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(MapDeserializer::new(std::iter::once((self.clone(), self))))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.fields(name, fields))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        // An option or a bool that has gained variants gives the samples that it gave before.
        if ["Option", "bool"].contains(&name) {
            let mut order = variants.to_vec();
            order.swap(0, 1);
            let taken = self.choose(None, &order);
            let number = if taken < 2 { 1 - taken } else { taken };
            return visitor.visit_enum(Taken { number, inside: self });
        }
        // A `Result` is another type at each place, and two enums may have one name.
        let of = (name != "Result").then(|| format!("{name}: {}", variants.join(" ")));
        let taken = self.choose(of.as_deref(), variants);
        let inside = self.at(variants[taken].to_owned());
        visitor.visit_enum(Taken { number: taken, inside })
    }
}

/// The variant that was chosen.
struct Taken<'a> {
    number: usize,
    inside: Sampler<'a>,
}

impl<'de, 'a> EnumAccess<'de> for Taken<'a> {
    type Error = Error;
    type Variant = Sampler<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Sampler<'a>), Error> {
        let number = u32::try_from(self.number).map_err(Error::custom)?;
        let variant: U32Deserializer<Error> = number.into_deserializer();
        Ok((seed.deserialize(variant)?, self.inside))
    }
}

impl<'de> VariantAccess<'de> for Sampler<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.fields(&self.place, fields))
    }
}

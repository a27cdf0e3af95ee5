//! The sort order of a listing, and the one page that is kept while all its images are scanned.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use openstack::Refusal;

use crate::image::Image;
use crate::rows::Place;

/// The fields that lists are sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    Name,
    Status,
    ContainerFormat,
    DiskFormat,
    Size,
    Id,
    CreatedAt,
    UpdatedAt,
}

impl Field {
    const ALL: [(&str, Self); 8] = [
        ("name", Self::Name),
        ("status", Self::Status),
        ("container_format", Self::ContainerFormat),
        ("disk_format", Self::DiskFormat),
        ("size", Self::Size),
        ("id", Self::Id),
        ("created_at", Self::CreatedAt),
        ("updated_at", Self::UpdatedAt),
    ];

    fn named(name: &str) -> Result<Self, Refusal> {
        let found = Self::ALL.into_iter().find(|(known, _)| *known == name);
        found.map(|(_, field)| field).ok_or_else(|| {
            let known = Self::ALL.map(|(name, _)| name).join(", ");
            Refusal::BadRequest(format!("Invalid sort key: {name}. It must be one of: {known}."))
        })
    }

    fn of(self, image: &Image) -> Value {
        let (about, state) = (&image.about, &image.content.state);
        match self {
            Self::Name => Value::Text(about.name.clone()),
            Self::Status => Value::Text(Some(state.status().to_owned())),
            Self::ContainerFormat => Value::Text(about.container_format.clone()),
            Self::DiskFormat => Value::Text(about.disk_format.clone()),
            Self::Size => Value::Number(state.stored().map(|data| data.size)),
            Self::Id => Value::Text(Some(image.id.to_string())),
            Self::CreatedAt => Value::Number(Some(about.created_ms)),
            Self::UpdatedAt => Value::Number(Some(image.changed_ms())),
        }
    }
}

/// What a field has; nothing comes before everything.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    Text(Option<String>),
    Number(Option<u64>),
}

/// The order of a list: fields, each with whether it descends. Images that are alike in all come newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Order(Vec<(Field, bool)>);

impl Order {
    /// The order that a query asks for: `sort=a:asc,b`, or `sort_key` and `sort_dir`, both repeated.
    pub(crate) fn asked(query: &[(String, String)]) -> Result<Self, Refusal> {
        let all = |wanted: &str| -> Vec<&str> {
            let found = query.iter().filter(|(name, _)| name == wanted);
            found.map(|(_, value)| value.trim()).collect()
        };
        let (sort, keys, directions) = (all("sort"), all("sort_key"), all("sort_dir"));
        if !sort.is_empty() {
            if !keys.is_empty() || !directions.is_empty() {
                return Err(Refusal::BadRequest(
                    "Use either 'sort', or 'sort_key' and 'sort_dir', but not both.".into(),
                ));
            }
            let asked = sort.iter().flat_map(|sort| sort.split(',')).map(|asked| {
                let (key, direction) = asked.split_once(':').unwrap_or((asked, "desc"));
                Ok((Field::named(key.trim())?, descends(direction.trim())?))
            });
            return asked.collect::<Result<_, _>>().map(Self::of);
        }
        let keys = if keys.is_empty() { vec!["created_at"] } else { keys };
        if directions.len() > 1 && directions.len() != keys.len() {
            return Err(Refusal::BadRequest(
                "There must be one 'sort_dir', or one for each 'sort_key'.".into(),
            ));
        }
        let direction = |at: usize| directions.get(at).or(directions.first()).copied().unwrap_or("desc");
        let asked = keys.iter().enumerate();
        let asked = asked.map(|(at, key)| Ok((Field::named(key)?, descends(direction(at))?)));
        asked.collect::<Result<_, _>>().map(Self::of)
    }

    /// The order by these fields. One that is named again decides nothing any more, and would cost memory for every image
    /// that a page keeps (MEM-1).
    fn of(asked: Vec<(Field, bool)>) -> Self {
        let mut fields: Vec<(Field, bool)> = Vec::new();
        for (field, descends) in asked {
            if fields.iter().all(|(known, _)| *known != field) {
                fields.push((field, descends));
            }
        }
        Self(fields)
    }

    /// Whether it is the order that images are kept in: newest first.
    pub(crate) fn is_kept(&self) -> bool {
        matches!(
            self.0.as_slice(),
            [] | [(Field::CreatedAt, true)] | [(Field::CreatedAt, true), (Field::Id, false)]
        )
    }

    /// Where an image stands in this order.
    pub(crate) fn rank(&self, image: &Image) -> Rank {
        let keys = self.0.iter().map(|(field, descends)| match descends {
            false => Key::Up(field.of(image)),
            true => Key::Down(Reverse(field.of(image))),
        });
        Rank {
            keys: keys.collect(),
            place: image.place(),
        }
    }
}

fn descends(direction: &str) -> Result<bool, Refusal> {
    match direction {
        "asc" => Ok(false),
        "desc" => Ok(true),
        _ => Err(Refusal::BadRequest(format!(
            "Invalid sort direction: {direction}. It must be one of: asc, desc."
        ))),
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Up(Value),
    Down(Reverse<Value>),
}

/// Where an image stands in a list. Ranks of one order compare; no two images have the same.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    keys: Vec<Key>,
    pub(crate) place: Place,
}

/// The first images behind a rank, of all that go by: as many as a page has, and no more of their bytes.
pub(crate) struct Top {
    limit: usize,
    bytes_max: usize,
    after: Option<Rank>,
    kept: BTreeMap<Rank, Image>,
    bytes: usize,
    /// The first image that had no room: what stands behind it belongs to later pages too.
    end: Option<Rank>,
}

impl Top {
    pub(crate) fn new(limit: usize, bytes_max: usize, after: Option<Rank>) -> Self {
        Self {
            limit,
            bytes_max,
            after,
            kept: BTreeMap::new(),
            bytes: 0,
            end: None,
        }
    }

    pub(crate) fn add(&mut self, rank: Rank, image: Image) {
        let before = self.after.as_ref().is_some_and(|after| rank <= *after);
        let behind = self.end.as_ref().is_some_and(|end| rank >= *end);
        if before || behind {
            return;
        }
        self.bytes += image.about.bytes();
        if let Some(known) = self.kept.insert(rank, image) {
            self.bytes -= known.about.bytes();
        }
        while self.kept.len() > self.limit || (self.kept.len() > 1 && self.bytes > self.bytes_max) {
            let Some((rank, image)) = self.kept.pop_last() else {
                return;
            };
            self.bytes -= image.about.bytes();
            self.end = Some(rank);
        }
    }

    /// The page, and whether there are more.
    pub(crate) fn page(self) -> (Vec<Image>, bool) {
        (self.kept.into_values().collect(), self.end.is_some())
    }
}

#[cfg(test)]
#[path = "order_tests.rs"]
mod tests;

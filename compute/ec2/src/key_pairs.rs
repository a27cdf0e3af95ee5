//! Nova's key pairs, which belong to a user.

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use compute::KeyPair;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::call::{Call, Facts};
use crate::error::{Error, INVALID, LIMIT, MISSING, Result, STATE};
use crate::kind::{self, Kind, Names, derived_id};
use crate::query::{Batch, Item, Page, Source, timestamp};
use crate::tags::{self, TagChange, Tags};

const BATCH: usize = 200;
/// An id is found by reading the user's key pairs, up to this many batches.
const BATCHES_MAX: usize = 100;

pub(crate) const KEY_PAIR: Names = Names {
    kind: "key-pair",
    prefix: "key",
    not_found: "InvalidKeyPair.NotFound",
    malformed: INVALID,
    ids: "KeyPairId",
    set: "keySet",
    filters: &[
        ("key-pair-id", "keyPairId"),
        ("key-name", "keyName"),
        ("fingerprint", "keyFingerprint"),
        ("key-type", "keyType"),
    ],
};

pub(crate) struct KeyPairs;

fn id(call: &Call<'_>, pair: &KeyPair) -> Uuid {
    derived_id(&format!(
        "key-pair/{}/{}/{}",
        call.caller.user.id, pair.created_ms, pair.name
    ))
}

fn item(call: &Call<'_>, pair: KeyPair) -> Item {
    let id = KEY_PAIR.id(id(call, &pair));
    let algorithm = pair.public.split_ascii_whitespace().find_map(|word| {
        let is_type = ["ssh-", "sk-", "ecdsa-", "rsa-"]
            .iter()
            .any(|start| word.starts_with(start));
        ["ed25519", "ecdsa", "rsa"]
            .into_iter()
            .find(|name| is_type && word.contains(name))
    });
    let document = json!({
        "keyPairId": id,
        "keyName": pair.name,
        "keyType": algorithm,
        "keyFingerprint": pair.fingerprint,
        "publicKey": pair.public,
        "createTime": timestamp(pair.created_ms),
    });
    Item::new(id, pair.tags, document).at(pair.name)
}

#[async_trait]
impl Source for KeyPairs {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let (pairs, has_more) = call.compute.key_pairs(after, BATCH).await?;
        let next = pairs.last().filter(|_| has_more).map(|pair| pair.name.clone());
        let items = pairs.into_iter().map(|pair| item(call, pair)).collect();
        Ok(Batch { items, next })
    }
}

#[async_trait]
impl Kind for KeyPairs {
    fn names(&self) -> &'static Names {
        &KEY_PAIR
    }

    async fn find(&self, call: &Call<'_>, ids: &[Uuid]) -> Result<Vec<Item>> {
        let (mut found, mut after) = (Vec::new(), None);
        for _ in 0..BATCHES_MAX {
            let batch = self.batch(call, after.as_deref()).await?;
            found.extend(
                batch
                    .items
                    .into_iter()
                    .filter(|item| KEY_PAIR.parse(&item.id).is_ok_and(|id| ids.contains(&id))),
            );
            after = batch.next;
            if after.is_none() || found.len() == ids.len() {
                break;
            }
        }
        Ok(found)
    }

    fn arn_name<'a>(&self, item: &'a Item) -> &'a str {
        &item.cursor
    }

    async fn change_tags(&self, call: &Call<'_>, item: &Item, change: &TagChange) -> Result {
        let edit = |tags: &mut Tags| Ok(change.apply(tags)?);
        Ok(call.compute.tag_key_pair(self.arn_name(item), edit).await?)
    }
}

/// Looks up and authorizes a key pair.
pub(crate) async fn named(call: &Call<'_>, name: &str) -> Result<KeyPair> {
    call.found(&KEY_PAIR, name, call.compute.key_pair(name).await?, |pair| {
        pair.tags.clone()
    })
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let page = Page::whole(call, KEY_PAIR.filters, true)?;
    let has_public_keys = call.params.flag("IncludePublicKey")? == Some(true);
    call.authorize_list()?;
    let mut ids = Vec::new();
    for name in call.params.list("KeyName")? {
        ids.push(id(
            call,
            &call
                .compute
                .key_pair(&name)
                .await?
                .ok_or_else(|| KEY_PAIR.missing(&name))?,
        ));
    }
    let mut response = kind::describe_page(call, &KeyPairs, page, ids).await?;
    for pair in response[KEY_PAIR.set]
        .as_array_mut()
        .into_iter()
        .flatten()
        .filter(|_| !has_public_keys)
    {
        pair["publicKey"] = Value::Null;
    }
    Ok(response)
}

pub(crate) async fn create(call: &Call<'_>) -> Result<Value> {
    call.params.only(&[("KeyType", "ed25519"), ("KeyFormat", "pem")])?;
    add(call, None).await
}

pub(crate) async fn import(call: &Call<'_>) -> Result<Value> {
    let bytes = STANDARD.decode(call.params.required("PublicKeyMaterial")?).ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    let message = "PublicKeyMaterial must be an OpenSSH public key in Base64. With aws, give fileb://KEY.pub.";
    add(
        call,
        Some(&text.ok_or_else(|| Error::new("InvalidKey.Format", message))?),
    )
    .await
}

async fn add(call: &Call<'_>, public: Option<&str>) -> Result<Value> {
    let (name, [tags]) = (call.params.required("KeyName")?, tags::specified(call, [&KeyPairs])?);
    call.authorize_new(&KEY_PAIR, &name, &tags, Facts::default())?;
    call.proceed()?;
    let (pair, private) = call
        .compute
        .create_key_pair(&name, public, tags)
        .await
        .map_err(|refusal| {
            let invalid = if refusal.to_string().starts_with("Keypair data") {
                "InvalidKey.Format"
            } else {
                INVALID
            };
            Error::rename(&[
                (STATE, "InvalidKeyPair.Duplicate"),
                (LIMIT, "KeyPairLimitExceeded"),
                (INVALID, invalid),
            ])(refusal)
        })?;
    Ok(json!({
        "keyPairId": call.created(&KEY_PAIR, id(call, &pair)),
        "keyName": pair.name,
        "keyFingerprint": pair.fingerprint,
        "keyMaterial": private.as_deref(),
        "tagSet": tags::document(&pair.tags),
    }))
}

/// As in EC2, deleting a name that does not exist succeeds.
pub(crate) async fn delete(call: &Call<'_>) -> Result<Value> {
    let found = match call.params.text("KeyPairId") {
        Some(id) => {
            let item = KeyPairs.find(call, &[KEY_PAIR.parse(&id)?]).await?.pop();
            let name = item.as_ref().map_or(id, |item| KeyPairs.arn_name(item).to_owned());
            if call
                .params
                .text("KeyName")
                .is_some_and(|given| item.is_some() && given != name)
            {
                return Err(Error::combination("KeyName and KeyPairId name different key pairs."));
            }
            Some(call.found(&KEY_PAIR, &name, item, |item| item.tags.clone())?)
        }
        None => match named(call, &call.params.required("KeyName")?).await {
            Err(error) if error.code == KEY_PAIR.not_found => None,
            pair => Some(item(call, pair?)),
        },
    };
    call.proceed()?;
    if let Some(item) = &found {
        match call
            .compute
            .delete_key_pair(KeyPairs.arn_name(item))
            .await
            .map_err(Error::from)
        {
            Err(error) if error.code != MISSING => return Err(error),
            _ => {}
        }
    }
    Ok(json!({ "return": true, "keyPairId": found.map(|item| item.id) }))
}

//! IAM's actions on OpenID Connect providers. Creating one opens no connection: Halo contacts only issuers on the
//! operator's list.

use std::ops::RangeInclusive;

use iam::OidcProvider;
use iam::entity::Kind;
use url::Url;

use super::provider_name;
use crate::operations::tags;
use crate::query::{Call, Error, Xml};

pub(crate) const ACTIONS: &[&str] = &[
    "iam:CreateOpenIDConnectProvider",
    "iam:GetOpenIDConnectProvider",
    "iam:ListOpenIDConnectProviders",
    "iam:DeleteOpenIDConnectProvider",
    "iam:AddClientIDToOpenIDConnectProvider",
    "iam:RemoveClientIDFromOpenIDConnectProvider",
    "iam:UpdateOpenIDConnectProviderThumbprint",
    "iam:TagOpenIDConnectProvider",
    "iam:UntagOpenIDConnectProvider",
    "iam:ListOpenIDConnectProviderTags",
];
const KIND: Kind = Kind::OidcProvider;
const ARN: &str = "OpenIDConnectProviderArn";
const URL_BYTES_MAX: usize = 255;

pub(crate) async fn handle(call: &Call<'_>) -> Result<Xml, Error> {
    let with = |parameters: &[&str]| call.params.only(parameters).map(|()| call);
    match call.action {
        "iam:CreateOpenIDConnectProvider" => create(with(&["Url", "ClientIDList", "ThumbprintList", "Tags"])?).await,
        "iam:GetOpenIDConnectProvider" => get(with(&[ARN])?).await,
        "iam:ListOpenIDConnectProviders" => list(with(&[])?).await,
        "iam:DeleteOpenIDConnectProvider" => delete(with(&[ARN])?).await,
        "iam:AddClientIDToOpenIDConnectProvider" => add_client(with(&[ARN, "ClientID"])?).await,
        "iam:RemoveClientIDFromOpenIDConnectProvider" => remove_client(with(&[ARN, "ClientID"])?).await,
        "iam:UpdateOpenIDConnectProviderThumbprint" => set_thumbprints(with(&[ARN, "ThumbprintList"])?).await,
        "iam:TagOpenIDConnectProvider" => tags::add(with(&[ARN, "Tags"])?, KIND).await,
        "iam:UntagOpenIDConnectProvider" => tags::remove(with(&[ARN, "TagKeys"])?, KIND).await,
        "iam:ListOpenIDConnectProviderTags" => tags::list(with(&[ARN, "Marker", "MaxItems"])?, KIND).await,
        _ => Err(Error::new(400, "InvalidAction", "Halo does not support this action.")),
    }
}

async fn create(call: &Call<'_>) -> Result<Xml, Error> {
    let url = call.params.required("Url")?;
    if !is_issuer_url(url) {
        return Err(Error::invalid_input(
            "Url must be https://HOST[:PORT][/PATH], in at most 255 characters.",
        ));
    }
    let mut entity = call.iam.new_entity(KIND, provider_name(url));
    entity.provider = OidcProvider {
        url: url.to_owned(),
        client_ids: client_ids(call.params.list("ClientIDList"))?,
        thumbprints: thumbprints(call)?,
    };
    let entity = call.create(entity).await?;
    Ok(Xml::new().text(ARN, call.arn(&entity)?).tags(&entity.tags))
}

async fn get(call: &Call<'_>) -> Result<Xml, Error> {
    let entity = call.find(KIND).await?;
    let provider = &entity.provider;
    Ok(Xml::new()
        .text("Url", provider.url.strip_prefix("https://").unwrap_or(&provider.url))
        .texts("ClientIDList", &provider.client_ids)
        .texts("ThumbprintList", &provider.thumbprints)
        .time("CreateDate", entity.created_ms)
        .tags(&entity.tags))
}

async fn list(call: &Call<'_>) -> Result<Xml, Error> {
    let account = call.principal()?.account;
    call.authorize(&format!("arn:aws:iam::{account}:oidc-provider/*"), &[])?;
    let entities = call.entities()?.list(KIND).await?;
    let members = entities
        .iter()
        .map(|entity| Xml::new().text("Arn", entity.arn(account)));
    Ok(Xml::new().list("OpenIDConnectProviderList", members))
}

async fn delete(call: &Call<'_>) -> Result<Xml, Error> {
    let entity = call.find(KIND).await?;
    call.entities()?.delete(entity).await?;
    Ok(Xml::new())
}

async fn add_client(call: &Call<'_>) -> Result<Xml, Error> {
    let mut entity = call.find(KIND).await?;
    let mut all: Vec<&str> = entity.provider.client_ids.iter().map(String::as_str).collect();
    all.push(call.params.required("ClientID")?);
    entity.provider.client_ids = client_ids(all)?;
    call.save(entity).await
}

async fn remove_client(call: &Call<'_>) -> Result<Xml, Error> {
    let mut entity = call.find(KIND).await?;
    let removed = call.params.required("ClientID")?;
    entity.provider.client_ids.retain(|id| id != removed);
    call.save(entity).await
}

async fn set_thumbprints(call: &Call<'_>) -> Result<Xml, Error> {
    let mut entity = call.find(KIND).await?;
    entity.provider.thumbprints = thumbprints(call)?;
    call.save(entity).await
}

fn is_issuer_url(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:/%[]+=,".contains(&byte);
    (text.starts_with("https://") || text.starts_with("http://"))
        && text.len() <= URL_BYTES_MAX
        && text.bytes().all(is_plain)
        && !provider_name(text).starts_with('/')
        && Url::parse(text).is_ok()
}

fn client_ids(values: Vec<&str>) -> Result<Vec<String>, Error> {
    distinct("client ID", values, 1..=255, 100)
}

fn thumbprints(call: &Call<'_>) -> Result<Vec<String>, Error> {
    distinct("thumbprint", call.params.list("ThumbprintList"), 40..=40, 5)
}

fn distinct(
    noun: &str,
    values: Vec<&str>,
    length: RangeInclusive<usize>,
    count_max: usize,
) -> Result<Vec<String>, Error> {
    let mut kept: Vec<String> = Vec::new();
    for value in values {
        if !length.contains(&value.len()) || value.contains(char::is_control) {
            let (least, most) = length.into_inner();
            return Err(Error::validation(format!(
                "A {noun} has at least {least} and at most {most} printable characters."
            )));
        }
        if !kept.iter().any(|other| other == value) {
            kept.push(value.to_owned());
        }
    }
    if kept.len() > count_max {
        return Err(Error::limit(format!("A provider may have {count_max} {noun}s.")));
    }
    Ok(kept)
}

//! Usage, statements and prices.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use usage::{Csv, PriceList, Prices};

use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Export {
    format: Option<Format>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Json,
    Csv,
}

impl Export {
    fn of(self, document: impl Csv + Serialize) -> Response {
        match self.format {
            Some(Format::Csv) => ([(CONTENT_TYPE, "text/csv; charset=utf-8")], document.csv()).into_response(),
            Some(Format::Json) | None => Json(document).into_response(),
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewPrices {
    pub(crate) currency: String,
    pub(crate) prices: BTreeMap<String, String>,
}

pub(super) async fn statements(
    State(parts): Parts,
    Path(month): Path<String>,
    Query(export): Query<Export>,
) -> Result<Response, ApiError> {
    Ok(export.of(parts.usage().statements(month.parse()?, None).await?))
}

pub(super) async fn statement(
    State(parts): Parts,
    Path((month, project)): Path<(String, String)>,
    Query(export): Query<Export>,
) -> Result<Response, ApiError> {
    Ok(export.of(parts.usage().statements(month.parse()?, Some(&project)).await?))
}

pub(super) async fn hours(
    State(parts): Parts,
    Path((month, project)): Path<(String, String)>,
    Query(export): Query<Export>,
) -> Result<Response, ApiError> {
    Ok(export.of(parts.usage().hours(month.parse()?, &project).await?))
}

pub(super) async fn prices(State(parts): Parts) -> Answer<Prices> {
    Ok(Json(parts.usage().prices().await?))
}

pub(super) async fn set_prices(
    State(parts): Parts,
    Path(from): Path<String>,
    Document(NewPrices { currency, prices }): Document<NewPrices>,
) -> Answer<Prices> {
    parts.usage().set_prices(&PriceList { from, currency, prices }).await?;
    self::prices(State(parts)).await
}

pub(super) async fn remove_prices(State(parts): Parts, Path(from): Path<String>) -> Result<StatusCode, ApiError> {
    parts.usage().remove_prices(&from).await?;
    Ok(StatusCode::NO_CONTENT)
}

impl From<usage::Error> for ApiError {
    fn from(error: usage::Error) -> Self {
        match error {
            usage::Error::Invalid(why) => Self::new(StatusCode::BAD_REQUEST, why),
            usage::Error::Store(cause) => cause.into(),
            usage::Error::Identity(cause) => cause.into(),
            usage::Error::Unreadable(_) => Self::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        }
    }
}

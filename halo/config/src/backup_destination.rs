//! `[storage.metadata_backup_destination]`: the second destination of continuous backups, a folder or a bucket of another S3 store.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io};

use anyhow::{Context, bail};
use async_trait::async_trait;
use clock::WallClock;
use halo_cli::connection::{Answer, Keep, server_of};
use halo_cli::payload::Payload;
use halo_cli::s3::{Call, S3Client, error_code};
use halo_cli::secret::read_secret;
use http_client::Server;
use http_client::sigv4::Signer;
use node::shard::continuous::{Destination, FILE_BYTES_MAX, FILES_MAX, FolderDestination};
use quick_xml::events::Event;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::FilePath;

const KEY: &str = "storage.metadata_backup_destination";
const RESPONSE_WITHIN: Duration = Duration::from_secs(45);
const RETRY_PAUSES: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(3),
];
const LISTING_WITHIN: Duration = Duration::from_secs(600);
/// Halo's own paths are shorter.
const PATH_BYTES_MAX: usize = 256;
const TOKEN_BYTES_MAX: usize = 4096;
const START_TAG_BYTES_MAX: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupDestinationSection {
    /// A folder that all nodes share.
    pub dir: Option<FilePath>,
    /// Or else the URL of an S3 store.
    pub endpoint: Option<String>,
    pub bucket: Option<String>,
    /// The folder in the bucket.
    pub prefix: Option<String>,
    /// Unset: `us-east-1`.
    pub region: Option<String>,
    pub access_key: Option<String>,
    pub secret_key_file: Option<FilePath>,
    pub ca_file: Option<FilePath>,
}

impl BackupDestinationSection {
    /// Checks the settings and reads their files. It does not contact the destination, which may be down.
    pub fn destination(&self, clock: Arc<dyn WallClock>) -> anyhow::Result<Arc<dyn Destination>> {
        let only_dir = Self {
            dir: self.dir.clone(),
            ..Self::default()
        };
        if let Some(dir) = self.dir.as_ref().filter(|_| *self == only_dir) {
            return Ok(Arc::new(FolderDestination::new([dir.to_path_buf()])));
        }
        let (None, Some(endpoint), Some(bucket), Some(access_key), Some(secret_key_file)) = (
            &self.dir,
            &self.endpoint,
            &self.bucket,
            &self.access_key,
            &self.secret_key_file,
        ) else {
            bail!("{KEY} needs either `dir` alone, or `endpoint`, `bucket`, `access_key` and `secret_key_file`");
        };
        let is_bare = |url: &url::Url| url.path() == "/" && url.username().is_empty() && url.password().is_none();
        let Some(url) = url::Url::parse(endpoint).ok().filter(is_bare) else {
            bail!("{KEY}.endpoint must be a URL without a path, such as https://s3.example.org");
        };
        let region = self.region.as_deref().unwrap_or("us-east-1");
        let is_word = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/');
        if ![bucket, access_key, region].into_iter().all(is_word) {
            bail!("{KEY}: `bucket`, `access_key` and `region` must not be empty or have spaces or slashes");
        }
        let secret = read_secret(secret_key_file).context(KEY)?;
        let prefix = self.prefix.as_deref().unwrap_or_default().trim_matches('/');
        Ok(Arc::new(Bucket {
            server: server_of(&url, self.ca_file.as_deref()).context(KEY)?,
            signer: Signer::new(access_key.clone(), secret.reveal().to_owned(), region.to_owned()),
            name: bucket.clone(),
            prefix: if prefix.is_empty() {
                String::new()
            } else {
                format!("{prefix}/")
            },
            clock,
        }))
    }
}

struct Bucket {
    server: Server,
    signer: Signer,
    name: String,
    /// Empty, or ends with a slash.
    prefix: String,
    clock: Arc<dyn WallClock>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    contents: Vec<Listed>,
    is_truncated: bool,
    next_continuation_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    key: String,
    size: u64,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Refusal {
    message: String,
}

/// Checks the length of all tags first, because the deserializer takes quadratic time for one whose attributes repeat.
fn read_xml<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
    let mut reader = quick_xml::Reader::from_reader(body);
    loop {
        match reader.read_event().ok()? {
            Event::Start(tag) | Event::Empty(tag) if tag.len() > START_TAG_BYTES_MAX => return None,
            Event::Eof => return quick_xml::de::from_reader(body).ok(),
            _ => {}
        }
    }
}

fn may_pass(response: &Answer) -> bool {
    matches!(response.status.as_u16(), 408 | 429 | 500 | 502..=504) || error_code(response) == "400 RequestTimeout"
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "bucket {} at {}", self.name, self.server.authority())
    }
}

impl Bucket {
    /// `key` is that of a file; without one the request is for the bucket.
    async fn send(
        &self,
        method: &'static str,
        key: Option<&str>,
        query: &[(&str, &str)],
        payload: Payload,
    ) -> io::Result<Vec<u8>> {
        let key = key.map(|key| format!("/{}{key}", self.prefix)).unwrap_or_default();
        let call = Call {
            method,
            path: &format!("/{}{key}", self.name),
            query,
            storage_class: None,
            payload,
            keep: if method == "GET" {
                Keep::AtMost(usize::try_from(FILE_BYTES_MAX).unwrap_or(usize::MAX))
            } else {
                Keep::Nothing
            },
        };
        let mut client = S3Client::new(self.server.clone(), self.signer.clone(), Arc::clone(&self.clock));
        let sent = async {
            for pause in RETRY_PAUSES {
                match client.send(call.clone()).await {
                    Ok(response) if !may_pass(&response) => return Ok(response),
                    _ => tokio::time::sleep(pause).await,
                }
            }
            client.send(call).await
        };
        let (kind, why) = match tokio::time::timeout(RESPONSE_WITHIN, sent).await {
            Ok(Ok(response)) if response.status.is_success() => return Ok(response.body),
            Ok(Ok(response)) => {
                let code = error_code(&response);
                let kind = match code.as_str() {
                    "404 NoSuchKey" => io::ErrorKind::NotFound,
                    code if code.starts_with("507") || code.contains("Quota") => io::ErrorKind::StorageFull,
                    _ => io::ErrorKind::Other,
                };
                let refusal: Refusal = read_xml(&response.body).unwrap_or_default();
                let said = format!("{code} {}", refusal.message);
                let said: String = said.trim().chars().filter(|c| !c.is_control()).take(200).collect();
                (kind, format!("{method} was refused with {said}"))
            }
            Ok(Err(error)) => (io::ErrorKind::Other, error.to_string()),
            Err(_) => (
                io::ErrorKind::TimedOut,
                format!("{method} took more than {RESPONSE_WITHIN:?}"),
            ),
        };
        Err(io::Error::new(kind, format!("{self:?}: {why}")))
    }
}

#[async_trait]
impl Destination for Bucket {
    async fn list(&self, folder: &str) -> io::Result<Vec<(String, u64)>> {
        let (prefix, mut files) = (format!("{}{folder}/", self.prefix), Vec::new());
        let mut after = None::<(&str, String)>;
        let malformed = || io::Error::other(format!("{self:?}: its listing is malformed or too long"));
        let begun = Instant::now();
        while files.len() <= FILES_MAX && begun.elapsed() < LISTING_WITHIN {
            let mut query = vec![("list-type", "2"), ("prefix", prefix.as_str())];
            query.extend(after.as_ref().map(|(name, value)| (*name, value.as_str())));
            let body = self.send("GET", None, &query, Payload::empty()).await?;
            let page: Page = read_xml(&body).ok_or_else(malformed)?;
            let own = page
                .contents
                .iter()
                .filter(|one| one.key.starts_with(&prefix) && one.key.len() <= self.prefix.len() + PATH_BYTES_MAX);
            files.extend(own.map(|one| (one.key[self.prefix.len()..].to_owned(), one.size)));
            if !page.is_truncated {
                return Ok(files);
            }
            // A store that knows only the first version of the request sends no token.
            let token = page.next_continuation_token.filter(|token| !token.is_empty());
            let marker = page.contents.last().map(|last| ("marker", last.key.clone()));
            let next = token.map(|token| ("continuation-token", token)).or(marker);
            let next = next.filter(|next| Some(next) != after.as_ref() && next.1.len() <= TOKEN_BYTES_MAX);
            after = Some(next.ok_or_else(malformed)?);
        }
        Err(malformed())
    }

    async fn get(&self, path: &str) -> io::Result<Vec<u8>> {
        self.send("GET", Some(path), &[], Payload::empty()).await
    }

    async fn put(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        let payload = Payload::checked(bytes.into());
        self.send("PUT", Some(path), &[], payload).await.map(drop)
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        match self.send("DELETE", Some(path), &[], Payload::empty()).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            deleted => deleted.map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_is_a_folder_or_a_whole_set_of_s3_settings() {
        let folder = tempfile::tempdir().unwrap();
        let secret = folder.path().join("secret");
        halo_cli::secret::write_private(&secret, b"a secret key of the other store").unwrap();
        let s3 = format!(
            "bucket = 'b'\naccess_key = 'a'\nsecret_key_file = '{}'\n",
            secret.display()
        );
        let outcome = |text: &str| {
            let section: BackupDestinationSection = toml::from_str(text).unwrap();
            let made = section.destination(Arc::new(clock::SystemClock));
            made.map_or_else(|error| error.to_string(), |made| format!("{made:?}"))
        };
        assert!(outcome("dir = '/mnt/other'").contains("/mnt/other"));
        assert_eq!(
            outcome(&format!("{s3}endpoint = 'http://other:9000'")),
            "bucket b at other:9000"
        );
        for (text, wanted) in [
            (String::new(), "needs either"),
            ("dir = '/mnt'\nbucket = 'b'".to_owned(), "needs either"),
            (format!("{s3}endpoint = 'http://other/bucket'"), "without a path"),
            (format!("{s3}endpoint = 'http://key:secret@other'"), "without a path"),
            (
                format!("{s3}endpoint = 'http://other'\nregion = \"a\\nb\""),
                "spaces or slashes",
            ),
        ] {
            assert!(outcome(&text).contains(wanted), "{text}");
        }
    }

    #[test]
    fn a_response_with_a_long_tag_is_not_deserialized() {
        let message = |padding: usize| {
            let value = "x".repeat(padding);
            let body = format!("<Error xmlns='x' a='{value}'><Message>no</Message></Error>");
            read_xml::<Refusal>(body.as_bytes()).map(|refusal| refusal.message)
        };
        assert_eq!(message(100).as_deref(), Some("no"));
        assert_eq!(message(START_TAG_BYTES_MAX), None);
    }

    #[tokio::test]
    async fn a_listing_outlasts_a_busy_store_and_follows_tokens_and_markers() {
        use std::io::{BufRead, BufReader, Write};
        let page = |key, more| format!("<R><Contents><Key>c/{key}</Key><Size>1</Size></Contents>{more}</R>");
        let responses = [
            (503, String::new()),
            (
                200,
                page(
                    "a",
                    "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>",
                ),
            ),
            (200, page("b", "<IsTruncated>true</IsTruncated>")),
            (200, page("c", "<IsTruncated>false</IsTruncated>")),
        ];
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let store = std::thread::spawn(move || {
            responses.map(|(status, body)| {
                let (mut stream, _) = listener.accept().unwrap();
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                let length = body.len();
                write!(
                    stream,
                    "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
                )
                .unwrap();
                head[0].clone()
            })
        });
        let bucket = Bucket {
            server: server_of(&url, None).unwrap(),
            signer: Signer::new("a".into(), "s".into(), "r".into()),
            name: "b".into(),
            prefix: String::new(),
            clock: Arc::new(clock::SystemClock),
        };
        assert_eq!(
            bucket.list("c").await.unwrap(),
            ["c/a", "c/b", "c/c"].map(|key| (key.to_owned(), 1))
        );
        let asked = store.join().unwrap();
        assert!(asked[2].contains("continuation-token=t") && asked[3].contains("marker=c%2Fb"));
    }
}

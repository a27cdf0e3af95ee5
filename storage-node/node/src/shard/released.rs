//! The messages, requests and stored values of shards, for the compatibility test in [`wire::released`].

use bytes::Bytes;
use openraft::raft::AppendEntriesResponse;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wire::calls::{
    self, BadBody, ProposeAnswer, ProposeCall, QueryAnswer, QueryCall, ReadIndexAnswer, ReadIndexCall, WatchAnswer,
    WatchCall,
};
use wire::released::Message;

use super::backup_file::{Frame, read_frame, write_frame};
use super::envelope::{
    self, AnswerHeader, AppendMessage, Header, RaftFault, SnapshotAnswer, SnapshotMessage, UpkeepAnswer, UpkeepMessage,
    VoteAnswer, VoteMessage,
};
use super::renewal::Newcomer;
use super::store_identity::StoreIdentity;
use super::types::{Applied, Entry, Generations, LogId, Vote, from_value, to_value};

pub(crate) fn messages() -> Vec<Message> {
    vec![
        call::<ProposeCall>("propose"),
        call::<ProposeAnswer>("propose-answer"),
        call::<QueryCall>("query"),
        call::<QueryAnswer>("query-answer"),
        call::<ReadIndexCall>("read-index"),
        call::<ReadIndexAnswer>("read-index-answer"),
        call::<WatchCall>("watch"),
        call::<WatchAnswer>("watch-answer"),
        raft::<Header, AppendMessage>("raft-append"),
        raft::<AnswerHeader, Result<AppendEntriesResponse<u64>, RaftFault>>("raft-append-answer"),
        raft::<Header, VoteMessage>("raft-vote"),
        raft::<AnswerHeader, Result<VoteAnswer, RaftFault>>("raft-vote-answer"),
        raft::<Header, SnapshotMessage>("raft-snapshot"),
        raft::<AnswerHeader, Result<SnapshotAnswer, RaftFault>>("raft-snapshot-answer"),
        raft::<Header, UpkeepMessage>("raft-upkeep"),
        raft::<AnswerHeader, Result<UpkeepAnswer, RaftFault>>("raft-upkeep-answer"),
        kept::<Entry>("log-entry"),
        kept::<Vote>("log-vote"),
        kept::<LogId>("log-purged"),
        kept::<Applied>("shard-applied"),
        kept::<Generations>("shard-generations"),
        kept::<StoreIdentity>("store-identity"),
        kept::<Newcomer>("store-newcomer"),
        Message::new("backup-frame", frame, |mut bytes| read_frame(&mut bytes)),
    ]
}

fn call<T: Serialize + DeserializeOwned + 'static>(name: &'static str) -> Message {
    Message::new::<T, _>(name, calls::encode, calls::decode)
}

fn raft<H, T>(name: &'static str) -> Message
where
    H: Serialize + DeserializeOwned + 'static,
    T: Serialize + DeserializeOwned + 'static,
{
    let decode = |body: &[u8]| {
        let (header, rest) = envelope::decode_header(body)?;
        Ok::<_, BadBody>((header, envelope::decode_message(rest)?.0))
    };
    Message::new::<(H, T), _>(name, |(header, message)| envelope::encode(header, message), decode)
}

fn kept<T: Serialize + DeserializeOwned + 'static>(name: &'static str) -> Message {
    Message::new::<T, _>(name, to_value, from_value)
}

fn frame(frame: &Frame) -> Bytes {
    let mut bytes = Vec::new();
    write_frame(&mut bytes, frame).unwrap();
    bytes.into()
}

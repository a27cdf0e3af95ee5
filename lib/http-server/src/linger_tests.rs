use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::time::Instant;

use super::{BYTES_MAX, Lingering, TIME_MAX, Unread};

/// A connection on which a piece of a request came, and its client.
async fn begun() -> (Lingering<tokio::io::DuplexStream>, tokio::io::DuplexStream) {
    let (mut client, server) = duplex(64 << 10);
    let mut server = Lingering::new(server, Unread::default());
    client.write_all(b"half").await.expect("sent");
    server.read_exact(&mut [0; 4]).await.expect("received");
    (server, client)
}

#[tokio::test(start_paused = true)]
async fn a_client_that_goes_on_sending_gets_its_answer() {
    let (mut server, mut client) = begun().await;
    server.write_all(b"no").await.expect("sent");
    let ended = tokio::spawn(async move { server.shutdown().await });
    client.write_all(&vec![7; 1 << 20]).await.expect("it is taken");
    let mut answer = Vec::new();
    client.read_to_end(&mut answer).await.expect("an answer, and its end");
    assert_eq!(answer, b"no");
    drop(client);
    ended.await.expect("no panic").expect("an end");
}

#[tokio::test(start_paused = true)]
async fn mem_1_who_does_not_end_is_cut_off() {
    let (mut server, client) = begun().await;
    let began = Instant::now();
    server.shutdown().await.expect("an end");
    assert_eq!(began.elapsed(), TIME_MAX, "it was silent");
    drop(client);
    let (mut server, mut client) = begun().await;
    let ended = tokio::spawn(async move { server.shutdown().await });
    let mut sent = 0;
    while client.write_all(&[7; 4096]).await.is_ok() {
        sent += 4096;
    }
    ended.await.expect("no panic").expect("an end");
    assert!((BYTES_MAX..BYTES_MAX + (1 << 20)).contains(&sent), "{sent}");
}

#[tokio::test(start_paused = true)]
async fn what_was_read_to_its_end_ends_at_once() {
    let (mut server, _client) = begun().await;
    server.unread.set(false);
    let began = Instant::now();
    server.shutdown().await.expect("an end");
    assert_eq!(began.elapsed().as_secs(), 0);
    let (mut server, client) = begun().await;
    drop(client);
    server.read_exact(&mut [0; 1]).await.expect_err("the client's end");
    server.shutdown().await.expect("an end");
    assert_eq!(began.elapsed().as_secs(), 0);
}

//! The handshake on real sockets.

use futures_util::future::join;

use super::*;
use crate::master::raft::wire::RaftProtocol;
use crate::rt::net::TcpListener;
use crate::wire::rpc::{MasterProtocol, WorkerProtocol};

/// The role that the server grants, if the client goes on too.
async fn meet<C: Protocol, S: Protocol>(client: &Credentials, server: &Credentials) -> Option<Role> {
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
    let [client, server] = [client, server].map(|key| Security::new(key.clone(), "test").unwrap());
    let connect = async { client.connect::<C>(TcpStream::connect(listener.local_addr()?).await?).await };
    let accept = async { server.accept::<S>(listener.accept().await?.0).await };
    let (connected, accepted) = join(connect, accept).await;
    assert_eq!(connected.is_ok(), accepted.is_ok());
    accepted.ok().map(|(_, role)| role)
}

#[tokio::test]
async fn only_keys_of_the_cluster_connect_and_each_in_its_role() {
    let (server, stranger) = (Credentials::generate().unwrap(), Credentials::generate().unwrap());
    let client = server.for_clients();
    let forged =
        Credentials::parse(&client.expose().replace(&client.expose()[72..], &stranger.expose()[72..])).unwrap();
    for (key, role) in
        [(&server, Some(Role::Server)), (&client, Some(Role::Client)), (&stranger, None), (&forged, None)]
    {
        assert_eq!(meet::<MasterProtocol, MasterProtocol>(key, &server).await, role);
        assert_eq!(meet::<WorkerProtocol, WorkerProtocol>(key, &server).await, role);
        assert_eq!(meet::<RaftProtocol, RaftProtocol>(key, &server).await, role.filter(|role| *role == Role::Server));
    }
    assert_eq!(meet::<WorkerProtocol, WorkerProtocol>(&client, &client).await, None, "a client poses as a worker");
    assert_eq!(meet::<WorkerProtocol, MasterProtocol>(&server, &server).await, None, "a master without TLS");
}

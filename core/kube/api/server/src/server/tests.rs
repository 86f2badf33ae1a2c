use super::*;

#[tokio::test]
async fn the_future_of_a_connection_is_small() {
    let api = Api::new(crate::access::tests::objects().1);
    let (connections, table) = (Arc::default(), ConnectionTable::new(1));
    let stopping = Arc::new(watch::Sender::new(false));
    let leader = LeaderMonitor::default();
    let acceptor = Acceptor { api, tls: None, connections, stopping, leader, table };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let permit = acceptor.table.acquire().await;
    let bytes = size_of_val(&acceptor.serve(stream, permit));
    assert!(bytes <= 2048, "there may be thousands, and each takes {bytes} bytes");
}

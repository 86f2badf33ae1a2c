//! Binds TCP sockets at the pod's address if a guest asks for `0.0.0.0`.
//!
//! Guests share the node's network, where `0.0.0.0` would include the machine and all other pods.
//! These functions change the address, and leave the rest to wasmtime's own, which check it.

use crate::guest::ComponentGuest;
use wasmtime::StoreContextMut;
use wasmtime::component::{Linker, Resource};
use wasmtime_wasi::p2::bindings::sockets::tcp;
use wasmtime_wasi::p3::bindings::sockets::types;
use wasmtime_wasi::sockets::WasiSocketsView;
use wasmtime_wasi::{TrappableError, p2};

type Store<'a> = StoreContextMut<'a, ComponentGuest>;
type P2Arguments = (Resource<p2::TcpSocket>, Resource<p2::Network>, tcp::IpSocketAddress);
type P3Arguments = (Resource<types::TcpSocket>, types::IpSocketAddress);

/// Replaces wasmtime's functions, which have already been linked.
pub(crate) fn link(linker: &mut Linker<ComponentGuest>) -> wasmtime::Result<()> {
    linker.allow_shadowing(true);
    linker.instance("wasi:sockets/tcp@0.2.12")?.func_wrap_async(
        "[method]tcp-socket.start-bind",
        |mut store: Store<'_>, (socket, network, address): P2Arguments| {
            Box::new(async move {
                let address = store.data().reach().local_address(address.into()).into();
                let mut host = store.data_mut().sockets();
                returned(tcp::HostTcpSocket::start_bind(&mut host, socket, network, address).await)
            })
        },
    )?;
    linker.instance("wasi:sockets/types@0.3.0")?.func_wrap_async(
        "[method]tcp-socket.bind",
        |mut store: Store<'_>, (socket, address): P3Arguments| {
            Box::new(async move {
                let address = store.data().reach().local_address(address.into()).into();
                let mut host = store.data_mut().sockets();
                returned(types::HostTcpSocket::bind(&mut host, socket, address).await)
            })
        },
    )?;
    linker.allow_shadowing(false);
    Ok(())
}

/// An error code goes to the guest; any other error is a trap.
fn returned<Code: std::error::Error + Send + Sync + 'static>(
    result: Result<(), TrappableError<Code>>,
) -> wasmtime::Result<(Result<(), Code>,)> {
    match result {
        Ok(()) => Ok((Ok(()),)),
        Err(error) => Ok((Err(error.downcast()?),)),
    }
}

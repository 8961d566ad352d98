//! Serves commands on the two Unix sockets: the abstract one, and the socket file.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use tokio::net::UnixListener;
use tokio::sync::watch;

use crate::connection::{AcceptLoop, ListenSocket};
use crate::socket_file::{SOCKET_FILE_ROUTE, SocketFile};
use crate::{AdminServer, EndpointKind, routes, socket};

impl AdminServer {
    /// Serves the owner's commands on a socket file in the first of `directories` that can hold one,
    /// unless that file is open. This blocks.
    ///
    /// # Errors
    ///
    /// Fails if no directory can hold the file.
    pub fn open_socket_file(&mut self, directories: Vec<PathBuf>) -> io::Result<()> {
        if let Some(file) = &self.socket_file {
            return file.open().map(drop);
        }

        let routes = unchanging(self.command_router());
        let tls = self.tls();
        let runtime = self.engine.runtime.clone();
        let tasks = self.engine.tasks.clone();
        let stop = self.engine.stop.clone();
        let serve = move |listener| {
            let _context = runtime.enter();
            let listener = ListenSocket::File(UnixListener::from_std(listener)?);
            let stop = stop.child_token();
            let tls = Arc::clone(&tls);
            tasks.spawn(AcceptLoop::new(listener, routes.clone(), tls, stop.clone()).run());
            Ok(stop.drop_guard())
        };
        let file = Arc::new(SocketFile::new(directories, serve));
        self.socket_file.insert(file).open().map(drop)
    }

    /// Serves the health routes and the API on an abstract socket named after `port`, and tells
    /// commands where [the socket file](Self::open_socket_file) is. Returns the socket's name.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot be created.
    pub fn open_abstract_socket(&self, port: u16) -> io::Result<String> {
        let (listener, name) = socket::listen(port)?;
        let _context = self.engine.runtime.enter();
        let listener = ListenSocket::Abstract(UnixListener::from_std(listener)?);
        // The file must go with the server, however long the routes live.
        let file = self
            .socket_file
            .as_ref()
            .map_or(Weak::new(), Arc::downgrade);
        let router = self
            .command_router()
            .route(SOCKET_FILE_ROUTE, get(async move || locate(&file).await));
        let stop = self.engine.stop.child_token();
        self.engine
            .spawn(AcceptLoop::new(listener, unchanging(router), self.tls(), stop).run());
        Ok(name)
    }

    fn command_router(&self) -> Router {
        let serves = BTreeSet::from([EndpointKind::Health, EndpointKind::Console]);
        routes::router(&serves, &self.services, &self.console.runtime)
    }
}

/// Responds with the path of the socket file, which is first created again if it is gone.
async fn locate(file: &Weak<SocketFile>) -> Result<String, StatusCode> {
    let file = file.upgrade().ok_or(StatusCode::NOT_FOUND)?;
    match tokio::task::spawn_blocking(move || file.open()).await {
        Ok(Ok(path)) => Ok(path),
        _ => Err(StatusCode::NOT_FOUND),
    }
}

fn unchanging(router: Router) -> watch::Receiver<Router> {
    watch::channel(router).1
}

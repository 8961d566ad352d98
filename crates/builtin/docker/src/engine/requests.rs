//! Schedules the lists and inspections of one connection.

pub(crate) mod images;
pub(crate) mod inspections;
pub(crate) mod lists;
pub(crate) mod networks;
pub(crate) mod service_lists;
pub(crate) mod stopped_lists;

/// The schedulers of all requests other than that for events.
pub(crate) struct EngineRequests {
    pub(crate) lists: lists::ContainerListScheduler,
    pub(crate) stopped: stopped_lists::StoppedListScheduler,
    pub(crate) inspections: inspections::ContainerInspectQueue,
    pub(crate) images: images::ImageInspector,
    pub(crate) networks: networks::NetworkListRequest,
    pub(crate) services: service_lists::ServiceListScheduler,
}

use serde_json::json;

use super::*;

#[test]
fn an_odd_entry_spoils_only_itself() {
    let list = list(&json!([
        {"type": "qemu", "vmid": "7", "node": "rack", "name": 2048, "status": "running", "template": "", "uptime": -4},
        {"type": "lxc", "vmid": 8, "node": "rack", "name": "\u{1b}[2J", "status": "stopped", "tags": "web;No-DNS"},
        {"type": "qemu", "vmid": 9, "node": "rack", "status": "io-error", "lock": "backup", "tags": " "},
        {"type": "qemu", "vmid": 10, "node": "rack", "template": 1},
        {"type": "qemu", "vmid": 11, "node": "../../access"},
        {"type": "qemu", "vmid": null, "node": "rack"},
        {"type": "storage", "node": "rack"},
        {"type": "node", "node": "rack", "status": "unknown"},
        {"type": "node", "node": "shed", "status": "offline"},
        "text",
    ]));
    let guests: Vec<_> = list
        .guests
        .iter()
        .map(|guest| {
            (
                &*guest.name,
                guest.status,
                guest.is_locked,
                guest.is_excluded,
            )
        })
        .collect();
    let expected = [
        ("2048", GuestStatus::Running, false, false),
        ("CT8", GuestStatus::Stopped, false, true),
        ("VM 9", GuestStatus::Paused, true, false),
    ];
    assert_eq!(guests, expected);
    assert_eq!(
        list.nodes,
        [("rack".into(), false), ("shed".into(), true)].into()
    );
}

#[test]
fn a_reply_without_a_list_is_no_empty_list() {
    for body in [
        r#"{"data":null}"#,
        r#"{"data":{}}"#,
        "{}",
        "<html>",
        r#"{"data":[{}"#,
    ] {
        resources(body.as_bytes(), "no-dns").unwrap_err();
    }
}

#[test]
fn too_many_guests_are_refused() {
    let guests: Vec<_> = (0..=MAX_GUESTS)
        .map(|id| json!({"type": "lxc", "vmid": id, "node": "a"}))
        .collect();
    let error = resources(&body(&json!(guests)), "no-dns").unwrap_err();
    assert!(matches!(error, InvalidReply::TooManyGuests), "{error}");
}

#[test]
fn a_report_with_too_many_objects_or_bytes_is_refused() {
    for result in [json!(vec![json!({}); 8_001]), json!(vec![0; 300_000])] {
        let error = interfaces(&body(&json!({ "result": result })), GuestKind::Vm).unwrap_err();
        assert!(matches!(error, InvalidReply::TooLarge), "{error}");
    }
}

#[test]
fn a_single_node_needs_no_quorum() {
    let node = json!({"type": "node", "name": "rack", "local": 1});
    assert!(!status(&body(&json!([node]))).unwrap().lacks_quorum);

    let status = status(&body(
        &json!([{"type": "cluster", "name": "lab", "quorate": 0}, node]),
    ))
    .unwrap();
    assert!(status.lacks_quorum);
    assert_eq!(status.local_node.as_deref(), Some("rack"));
}

#[test]
fn only_a_right_that_reaches_a_guest_counts() {
    for (paths, may_see) in [
        (json!({"/vms/100": {"VM.Audit": 0}}), true),
        (json!({"/": {"Sys.Audit": 1}}), false),
        (json!({"/vms": {"VM.Audit": 1}}), true),
        (
            json!({"/vms": {"VM.Audit": 0}, "/nodes": {"VM.Audit": 1}}),
            false,
        ),
        (json!({}), false),
    ] {
        assert_eq!(may_see_guests(&body(&paths)).unwrap(), may_see);
    }
}

#[test]
fn the_last_address_of_an_interface_counts_only_without_the_list() {
    let mac = "02:00:00:00:00:01";
    let reply = json!([
        {"hwaddr": mac, "inet": "10.0.0.9/24", "ip-addresses": [{"ip-address": "10.0.0.1", "prefix": "24"}, 7]},
        {"hwaddr": mac, "inet": "10.0.0.2/24", "ip-addresses": []},
        {"hwaddr": null, "inet": "100.64.0.1/32"},
        {"hardware-address": mac, "ip-addresses": [{"ip-address": "fe80::1%3", "prefix": -1}]},
    ]);
    let reported = interfaces(&body(&reply), GuestKind::Container)
        .unwrap()
        .unwrap();
    let addresses: Vec<_> = reported
        .iter()
        .map(|(_, address)| address.to_string())
        .collect();
    assert_eq!(addresses, ["10.0.0.1", "10.0.0.2"]);
}

#[test]
fn a_failure_with_the_status_200_is_no_empty_report() {
    let refusal = json!({"result": {"error": {"class": "CommandNotFound"}}});
    assert_eq!(interfaces(&body(&refusal), GuestKind::Vm).unwrap(), None);
    assert_eq!(
        interfaces(&body(&Value::Null), GuestKind::Container).unwrap(),
        None
    );
}

fn list(data: &Value) -> ResourceList {
    resources(&body(data), "no-dns").unwrap()
}

fn body(data: &Value) -> Vec<u8> {
    json!({ "data": data }).to_string().into_bytes()
}

// DNS over HTTPS for Firefox. Mode 2 falls back to the system's DNS away from home, 3 never does.
user_pref("network.trr.mode", 2);
user_pref("network.trr.uri", "https://dns.example.org/dns-query");
// Names of containers have private addresses.
user_pref("network.trr.allow-rfc1918", true);

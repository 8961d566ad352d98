// Configures Firefox for DNS over HTTPS. Mode 2 falls back to the system's DNS if the
// server is unreachable, for example away from home. Mode 3 never falls back.
user_pref("network.trr.mode", 2);
user_pref("network.trr.uri", "https://dns.example.org/dns-query");
// Accept private addresses in answers, because container names point to them.
user_pref("network.trr.allow-rfc1918", true);

# Merge these settings into prometheus.yml. Each host serves `/metrics` on port 9153, as
# set by `prometheus` in the Corefile. The alerts and the dashboard select metrics by
# the job name.
scrape_configs:
  - job_name: portolan
    scrape_interval: 15s
    static_configs:
      - targets: ["192.168.16.61:9153", "192.168.16.62:9153"]

rule_files:
  - portolan.rules.yml

- op: add
  path: /spec/template/spec/containers/0/env
  value:
    - {name: WEB_ONE, value: 192.0.2.10}
    - {name: WEB_TWO, value: 192.0.2.11}
    - {name: WEB_FALLBACK, value: 192.0.2.12}
    - {name: WEB_PORT, value: "80"}
# Use /health for readiness, because pools can answer as soon as the server starts.
- op: replace
  path: /spec/template/spec/containers/0/readinessProbe/httpGet
  value: {path: /health, port: 8080}

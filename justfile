# Every check and chore of the project. CI runs `check` by scripts/test.

export RUSTDOCFLAGS := "-D warnings"

# List the recipes.
default:
    @just --list

# Tests that mostly wait for an engine, for members or for a clock.
waiting := "binary(integration) & (test(/^docker::/) | test(/^gossip::/) | test(/timing/))"

# Tests that need the static binary.
packed := "binary(integration) & test(/^docker::image::|^deploy::(archive|package)::/)"

# Everything that has to pass.
check: fmt side-by-side test-packed

# The static binary is compiled in the time that tests spend waiting.
[parallel, private]
side-by-side: idle-dist debug

[private]
idle-dist:
    chrt --idle 0 {{ quote(just_executable()) }} dist

[private]
debug: clippy doc book test

# The sources are formatted.
fmt:
    cargo fmt --all --check

# No lint speaks up.
clippy:
    cargo clippy --workspace --all-targets --locked -- -D warnings

# The documentation builds, private items too.
doc:
    cargo doc --workspace --no-deps --document-private-items --locked

# Build the manual into target/book. The tests in tests/deploy/pages.rs check its links.
book:
    mdbook build

# Tests of the debug build, more at a time than there are cores: first those that wait little, then those that mostly wait.
test:
    cargo nextest run --workspace --locked -E 'not (({{ waiting }}) | ({{ packed }}))' -j "$((2 * $(nproc)))"
    cargo nextest run --workspace --locked -E '({{ waiting }}) - ({{ packed }})' -j "$((3 * $(nproc)))"

# Tests of the image and the packages, after `dist`.
test-packed:
    cargo nextest run --workspace --locked -E '{{ packed }}' -j "$((3 * $(nproc)))"

# Known vulnerabilities; needs the network.
advisories:
    cargo deny --all-features --workspace check advisories

# Cost of a look-up and of a change; cost of a query beside other servers (docs/operate/performance.md).
bench *arguments:
    cargo bench --locked -p portolan-table --bench lookup
    cargo bench --locked --bench queries -- {{ arguments }}

# How servers share names, and what breaks it: bars, medians, worst cases; as root.
bench-cluster *arguments:
    cargo bench --locked --bench cluster -- {{ arguments }}

# What the server takes of the memory under a million names, a thousand connections, large answers and frozen upstreams, beside
# the bar of 50 MB. `--binary PROGRAM` measures another one, such as dist/portolan.
bench-memory *arguments:
    cargo bench --locked --bench memory -- {{ arguments }}

# What the server takes of the memory with 10, 10,000 and 100,000 names. `--binary PROGRAM` measures another one.
bench-resident *arguments:
    cargo bench --locked --bench resident -- {{ arguments }}

# What it costs the server that 1,000 containers start, with names from labels and by patterns.
bench-containers *arguments:
    cargo bench --locked --bench containers -- {{ arguments }}

# The pages with 100,000 names and ten members beside those with ten names, and what an open page and `top` cost.
# `--binary PROGRAM` measures another one.
bench-console *arguments:
    cargo bench --locked --bench console -- {{ arguments }}

# Install peers from Debian, without starting them as services; measure beside them; write docs/internals/peers.md and its plot. A
# CoreDNS binary takes part if PORTOLAN_BENCH_COREDNS names one.
bench-peers *arguments: dist
    scripts/setup peers
    @# A file that was just written is cached in pieces of 2 MiB, which count as resident as a whole.
    sync dist/portolan && dd if=dist/portolan iflag=nocache count=0 status=none
    cargo bench --locked --bench queries -- --binary dist/portolan --write docs/internals {{ arguments }}

# The time of the last commit stands for that of a build, so that one commit is compiled once.
committed := "$(TZ=UTC git log -1 --no-show-signature --date=format-local:%FT%TZ --format=%cd)"

# The static binary of this machine's architecture, as the image has it: dist/portolan. Relocations are packed: without that
# they take half a megabyte.
dist target=(arch() + "-unknown-linux-musl"):
    PORTOLAN_REVISION="$(git rev-parse --short HEAD)" PORTOLAN_BUILD_TIME="{{ committed }}" \
        cargo rustc --profile dist --locked --bin portolan --target {{ target }} -- \
        -C link-arg=-Wl,-z,pack-relative-relocs
    mkdir -p dist
    cp target/{{ target }}/dist/portolan dist/portolan

# The Debian package, for this machine's architecture or another one: `just deb aarch64`.
deb architecture=arch(): (dist (architecture + "-unknown-linux-musl"))
    scripts/package dist/portolan {{ architecture }}-unknown-linux-musl

# What a release has for one architecture, in dist/: the Debian package, an archive, a CycloneDX list, checksums.
release architecture=arch(): (deb architecture)
    scripts/archive dist/portolan {{ architecture }}-unknown-linux-musl

# The image, from a binary that is compiled here. Arguments are docker's: --platform, --build-arg.
image *arguments: dist
    docker build --target prebuilt --tag portolan --build-arg REVISION="$(git rev-parse --short HEAD)" \
        --build-arg BUILD_TIME="{{ committed }}" {{ arguments }} .

# The static binary of the first release: target/first-release/first.
[private]
first-release target=(arch() + "-unknown-linux-musl"):
    #!/usr/bin/env bash
    set -euo pipefail
    made="{{ target }} $(rustc --version)"
    if [ "$(cat target/first-release/made 2>/dev/null)" = "$made" ]; then exit; fi
    mkdir -p target/first-release
    git archive 4c87155 | tar --extract --directory target/first-release
    cd target/first-release
    {{ quote(just_executable()) }} dist {{ target }}
    cp dist/portolan first
    echo "$made" >made

# Servers of the first release and of today as members of one cluster, while hosts are upgraded; as root.
old-member: first-release
    PORTOLAN_OLD_MEMBER="$PWD/target/first-release/first" cargo nextest run --locked --test integration \
        -E 'test(/^gossip::mixed_versions::|^docker::(requests|swarm)::|^cli::released::/)'

# What a query costs beside the first release: instructions, then processor time. Needs valgrind and Knot DNS.
bench-release: dist first-release
    cargo bench --locked --bench instructions -- --binary target/first-release/first,dist/portolan
    cargo bench --locked --bench queries -- --binary dist/portolan,target/first-release/first \
        --peers echo --scenario many,hit,miss --rounds 24 --milliseconds 100

# Every directive on two hosts for an hour of containers, frozen upstreams, reloads and a killed member; as root.
soak seconds="3600": dist
    PORTOLAN_SOAK_SECONDS={{ seconds }} PORTOLAN_SOAK_BINARY="$PWD/dist/portolan" \
        cargo test --locked --test integration -- --nocapture timing_everything_at_once

# A secondary asks two members in turn for an hour of changes; a large zone is copied 100 times.
soak-zones seconds="3600":
    PORTOLAN_SOAK_SECONDS={{ seconds }} cargo test --locked --test integration -- --nocapture gossip::secondary a_large_zone_comes_in

# delv, Unbound and ldns judge a signed zone here and at BIND, NSD and Knot DNS, while containers come and go for an hour.
soak-dnssec seconds="3600":
    PORTOLAN_SOAK_SECONDS={{ seconds }} cargo test --locked --test integration -- --nocapture timing_validators_find_no_fault

# What signed answers, random names and a signed transfer cost.
bench-dnssec *arguments:
    cargo bench --locked --bench dnssec -- {{ arguments }}

# Publishing for an hour with providers that hang, refuse, lie and lose answers. Then 10 minutes beside a rival at each server, a
# partition of a minute (as root), and 100,000 random zones. Not by nextest, which ends long tests.
soak-publish seconds="3600":
    PORTOLAN_SOAK_SECONDS={{ seconds }} cargo test --locked --test integration -- --nocapture publish::soak
    PORTOLAN_SOAK_SECONDS=600 cargo test --locked --test integration publish::concurrent_writer
    PORTOLAN_SOAK_SECONDS=60 cargo test --locked --test integration gossip::publish::a_partition
    PORTOLAN_RANDOM_ZONES=100000 cargo test --locked -p portolan-publish plan::properties

# How soon a container has its record at BIND, Knot DNS and PowerDNS, and what 10,000 names cost.
bench-publish *arguments:
    cargo bench --locked --bench publish -- {{ arguments }}

# A pool for an hour across a network that loses 5 % of its packets; as root.
soak-pools seconds="3600":
    PORTOLAN_SOAK_SECONDS={{ seconds }} cargo test --locked --test integration -- --nocapture pools::loss

# What 10,000 targets of pools cost.
bench-pools *arguments:
    cargo bench --locked --bench pools -- {{ arguments }}

# The coverage counters that guide libFuzzer. Unlike sanitizers, they work with the stable compiler.
fuzz-flags := "--cfg fuzzing -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 " + \
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table " + \
    "-Cllvm-args=-sanitizer-coverage-trace-compares"

# Fuzz one target of fuzz/README.md, starting from its seeds and from the inputs of earlier runs. Needs a C++ compiler.
[working-directory: "fuzz"]
fuzz target seconds="600":
    #!/usr/bin/env bash
    set -euo pipefail
    # With an explicit target, the flags do not apply to build scripts.
    host="$(rustc --print host-tuple)"
    RUSTFLAGS="{{ fuzz-flags }}" cargo build --release --target "$host" --target-dir target --bin {{ target }}
    mkdir -p corpus/{{ target }} artifacts/{{ target }}
    # Some targets write a file for each input, which is much faster in memory.
    scratch="$(mktemp --directory --tmpdir=/dev/shm)"
    trap 'rm -r "$scratch"' EXIT
    # With the default of -len_control, inputs would take most of a run to outgrow the seeds.
    TMPDIR="$scratch" "target/$host/release/{{ target }}" corpus/{{ target }} seeds/{{ target }} \
        -artifact_prefix=artifacts/{{ target }}/ -max_len=4096 -len_control=10 -max_total_time={{ seconds }} -print_final_stats=1

# k8s_gateway at a real API server on loopback. PATH needs kube-apiserver, etcd, openssl, and a kubectl of 1.24 or later.
real-kubernetes:
    cargo test --locked --test integration -- --ignored --nocapture kubernetes::real

# An API server that is away for ten minutes, half-open connections, huge responses, and how often failing kinds are asked.
soak-kubernetes seconds="600":
    PORTOLAN_SOAK_SECONDS={{ seconds }} cargo test --locked --test integration -- --include-ignored --nocapture --test-threads 4 \
        kubernetes::outage kubernetes::client

# What 5,000 objects of Kubernetes cost, and how soon a change is answered. `--binary PROGRAM` measures another one.
bench-kubernetes *arguments:
    cargo bench --locked --bench kubernetes -- {{ arguments }}

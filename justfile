# The project's checks and chores. CONTRIBUTING.md says which of them a change must pass.

export RUSTDOCFLAGS := "-D warnings"
export PATH := justfile_directory() / "target/tools/bin:" + env("PATH")

# List the recipes.
default:
    @just --list

# Run the tests that need no optimized build. Arguments go to nextest.
[group('checks'), positional-arguments]
test *arguments:
    scripts/nextest "$@"

# Test the image and the packages. Run `dist` first.
[group('checks')]
test-packaged *filter:
    PORTOLAN_RECIPE=test-packaged scripts/nextest --profile packaged {{ filter }}

# Run every check of the sources that is not a test.
[group('checks')]
lint: (fmt "--check") lint-scripts lint-python lint-dependencies clippy doc book

# One `use` for each module, in three blocks, and an error for a line of code that cannot be made to fit.
# Stable rustfmt accepts these options only on its command line.
format-options := "--config imports_granularity=Module,group_imports=StdExternalCrate,error_on_line_overflow=true"

# Format the sources.
[group('checks')]
fmt *arguments:
    cargo fmt --all -- {{ format-options }} {{ arguments }}
    cd fuzz && cargo fmt -- {{ format-options }} {{ arguments }}

# Check the GitHub workflows and the shell scripts.
[group('checks')]
lint-scripts:
    actionlint
    grep --recursive --files-with-matches --extended-regexp '^#(!.*| shellcheck shell=)bash' scripts .ci .github | xargs shellcheck --external-sources

# The Python files that Ruff and mypy check. Add each new one.
python-files := "scripts/link/mocks.py scripts/link/used_functions.py tests/console/upstreams.py tests/stored/make_sample.py"

# Check the style and the types of Python files.
[group('checks')]
lint-python:
    target/tools/lint/python/bin/ruff check --no-cache --line-length 140 {{ python-files }}
    target/tools/lint/python/bin/ruff format --no-cache --line-length 140 --check {{ python-files }}
    PYTHONPATH=target/tools/lint/python python3 -m mypy --strict --cache-dir target/mypy {{ python-files }}

# Check the licences, sources and versions of dependencies against deny.toml, and that fuzz/Cargo.lock is current.
[group('checks')]
lint-dependencies:
    cargo deny --locked --all-features --workspace check licenses bans sources
    cd fuzz && cargo update --workspace --locked --quiet

# Run Clippy on all code, with warnings as errors.
[group('checks')]
clippy:
    cargo clippy --workspace --all-targets --locked -- -D warnings

# Build the API documentation, including private items.
[group('checks')]
doc:
    cargo doc --workspace --no-deps --document-private-items --locked

# Build the manual into target/book.
[group('checks')]
book:
    mdbook build

# Check dependencies for known vulnerabilities. Needs the network.
[group('checks')]
advisories:
    cargo deny --all-features --workspace check advisories

# The build time is the time of the last commit, so that a commit is compiled only once.
committed := "$(TZ=UTC git log -1 --no-show-signature --date=format-local:%FT%TZ --format=%cd)"

native := if arch() == "arm" { "armv7" } else { arch() }
native-target := native + "-unknown-linux-musl" + if arch() == "arm" { "eabihf" } else { "" }
architectures := "x86_64 aarch64 armv7"

# Packing the relocations saves half a megabyte. The linker runs the server, as internals/design.md explains.
# Build the static binary, target/TARGET/dist/portolan. This machine's is copied to dist/portolan.
[group('packaging')]
dist target=native-target:
    #!/usr/bin/env bash
    set -euo pipefail
    . scripts/common.sh
    target={{ quote(target) }}
    select_architecture "${target%%-*}"
    is_native "${target%%-*}" || use_cross_compiler "${target%%-*}"
    linker=CARGO_TARGET_$(tr a-z- A-Z_ <<<"$target")_LINKER
    export PORTOLAN_LINKER=${!linker:-cc} PORTOLAN_EMULATOR=$emulator
    PORTOLAN_REVISION="$(git rev-parse --short HEAD)" PORTOLAN_BUILD_TIME="{{ committed }}" \
        cargo rustc --profile dist --locked --bin portolan --target {{ target }} -- \
        -C linker="$PWD/scripts/link/by-use" -C link-arg=-Wl,-z,pack-relative-relocs
    if is_native "${target%%-*}"; then install -D target/{{ target }}/dist/portolan dist/portolan; fi

# Build the Debian package into dist/. `just deb aarch64` builds it for another architecture.
[group('packaging')]
deb architecture=native:
    #!/usr/bin/env bash
    set -euo pipefail
    . scripts/common.sh
    select_architecture {{ quote(architecture) }}
    {{ quote(just_executable()) }} dist "$target"
    scripts/package "target/$target/dist/portolan" "$target"

# Build everything that a release contains into dist/release. Run `scripts/setup cross` first.
[group('packaging')]
release +selected=architectures:
    #!/usr/bin/env bash
    set -euo pipefail
    . scripts/common.sh
    for architecture in {{ selected }}; do
        select_architecture "$architecture"
        {{ quote(just_executable()) }} dist "$target"
    done
    scripts/release {{ selected }}

# Build the image from the static binary. Arguments go to `docker build`.
[group('packaging')]
image *arguments: dist
    #!/usr/bin/env bash
    set -euo pipefail
    . scripts/common.sh
    docker build --target prebuilt --tag "$placeholder_image" --build-arg VERSION="$version" \
        --build-arg REVISION="$(git rev-parse --short HEAD)" --build-arg BUILD_TIME="{{ committed }}" {{ arguments }} .

# Run the packages and archives of `release`, under QEMU for other architectures. Needs root or sudo.
[group('long tests')]
test-release +selected=architectures:
    scripts/test-release {{ selected }}

# Install the last commit with `cargo install --git` and run it. Arguments go to Cargo. Needs root or sudo.
[group('long tests')]
test-install *arguments:
    #!/usr/bin/env bash
    set -euo pipefail
    checkout=$PWD
    root="$(mktemp --directory)"
    trap 'rm -r "$root"' EXIT
    cd "$root"
    cargo install --locked --git "file://$checkout" --rev "$(git -C "$checkout" rev-parse HEAD)" --root "$root" {{ arguments }} portolan
    "$checkout/scripts/smoke-test" "$root/bin/portolan"

# Upgrade a cluster from each release of tests/releases.txt, and go back. Needs root.
[group('long tests')]
old-member:
    #!/usr/bin/env bash
    set -euo pipefail
    releases=$(scripts/old-releases debug)
    for release in $releases; do
        PORTOLAN_RELEASE="$PWD/$release" PORTOLAN_RECIPE=old-member scripts/nextest --profile long --test integration
    done

# Run the slowest tests, and without a filter also the usual ones with all their random cases. Needs root and `scripts/setup long`.
[group('long tests')]
test-long *filter:
    PORTOLAN_RECIPE=test-long scripts/nextest --profile long --no-capture {{ filter }}
    {{ if filter == "" { "PORTOLAN_ALL_CASES=1 scripts/nextest --profile long" } else { "" } }}

# Test the promised times exactly, one test at a time. Needs root and an idle machine.
[group('long tests')]
strict-timing:
    PORTOLAN_STRICT_TIMING=1 scripts/nextest -j 1 -E 'binary(integration) & test(timing)'

# These tests run without nextest, which would end them after five minutes.
# Test a subject for an hour, with faults: all, zones, serials, dnssec, publish, pools or kubernetes. Needs root.
[group('long tests')]
soak subject="all" $PORTOLAN_SOAK_SECONDS="3600":
    #!/usr/bin/env bash
    set -euo pipefail
    run() { cargo test --workspace --locked --test integration -- --include-ignored --nocapture "$@"; }
    case {{ quote(subject) }} in
    all)
        {{ quote(just_executable()) }} dist
        cargo build --workspace --locked --example counting-server
        # Two tests run side by side: the limits of the static binary, and the live heap of the counting server.
        PORTOLAN_SOAK_BINARY="$PWD/dist/portolan" run everything_at_once
        ;;
    zones) run gossip::secondary large_zone_is_always_transferred_completely ;;
    serials) run no_serial_has_two_contents ;;
    dnssec) run timing_validation_succeeds_while_containers_start_and_stop ;;
    publish)
        run publish::soak
        PORTOLAN_SOAK_SECONDS=600 run publish::concurrent_writer
        PORTOLAN_SOAK_SECONDS=60 run gossip::publish::a_partition
        PORTOLAN_RANDOM_ZONES=100000 cargo test --locked -p portolan-publish plan::properties
        ;;
    pools) run pools::loss ;;
    kubernetes) run --test-threads 4 kubernetes::outage kubernetes::client ;;
    *) echo "unknown subject; use all, zones, serials, dnssec, publish, pools or kubernetes" >&2 && exit 2 ;;
    esac

# The coverage counters that guide libFuzzer. Unlike sanitizers, they work with the stable compiler.
fuzz-flags := "--cfg fuzzing -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 " + \
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table " + \
    "-Cllvm-args=-sanitizer-coverage-trace-compares"

# Fuzz one target of fuzz/README.md. Needs a C++ compiler.
[group('long tests')]
[working-directory: "fuzz"]
fuzz target seconds="600":
    #!/usr/bin/env bash
    set -euo pipefail
    # With an explicit target, the flags do not apply to build scripts.
    host="$(rustc --print host-tuple)"
    RUSTFLAGS="{{ fuzz-flags }}" cargo build --release --locked --target "$host" --target-dir target --bin {{ target }}
    mkdir -p corpus/{{ target }} artifacts/{{ target }}
    # Some targets write a file for each input, which is much faster in memory.
    scratch="$(mktemp --directory --tmpdir=/dev/shm)"
    trap 'rm -r "$scratch"' EXIT
    # With the default of -len_control, inputs would take most of a run to outgrow the seeds.
    TMPDIR="$scratch" "target/$host/release/{{ target }}" corpus/{{ target }} seeds/{{ target }} \
        -artifact_prefix=artifacts/{{ target }}/ -max_len=4096 -len_control=10 -max_total_time={{ seconds }} -print_final_stats=1

# Fuzz every target in turn, and fail at the end if any of them failed.
[group('long tests')]
fuzz-all seconds="600":
    #!/usr/bin/env bash
    set -euo pipefail
    status=0
    for seeds in fuzz/seeds/*; do
        {{ quote(just_executable()) }} fuzz "$(basename "$seeds")" {{ seconds }} || status=1
    done
    exit "$status"

# The server is already built, so only the harness and its fakes are optimized. At level 1 they would
# reuse generic code of the unoptimized dependencies.
bench-profile := "--config profile.dev.package.portolan.opt-level=2 --config profile.dev.package.portolan-testkit.opt-level=2"

# Run a benchmark of dist/portolan, or of `--binary A,B`. Without arguments, list the scenarios and options.
[group('benchmarks'), positional-arguments]
bench *arguments:
    @cargo test --workspace --locked {{ bench-profile }} --bench scenarios -- "$@"

# Measure how long a household waits, beside Unbound and dnsmasq. Needs root and `scripts/setup peers`.
[group('benchmarks'), positional-arguments]
bench-latency *arguments:
    PYTHONPATH=target/tools/python python3 -B benches/latency "$@"

# Install the other DNS servers, measure beside them and write target/peers/peers.md. Needs root.
[group('benchmarks')]
bench-peers *arguments: dist
    scripts/setup peers
    @# A file that was just written is cached in pieces of 2 MiB, which count as resident as a whole.
    sync dist/portolan && dd if=dist/portolan iflag=nocache count=0 status=none
    {{ quote(just_executable()) }} bench queries --write target/peers {{ arguments }}

# Compare the cost of a query with each release of tests/releases.txt. Needs `scripts/setup peers`.
[group('benchmarks')]
bench-release: dist
    #!/usr/bin/env bash
    set -euo pipefail
    releases=$(scripts/old-releases dist)
    for release in $releases; do
        {{ quote(just_executable()) }} bench instructions --binary "$release,dist/portolan"
        {{ quote(just_executable()) }} bench queries many hit miss --binary "dist/portolan,$release" \
            --peers echo --rounds 24 --milliseconds 100
    done

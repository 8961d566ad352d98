# shellcheck shell=bash disable=SC2154
# The ways in which scripts/setup installs things. It reads this file in the root of the checkout.
#
# Each function says what it is about to install, and leaves alone what is there. APT, Cargo, pip, rustup and
# micromamba check their downloads against the checksums of their indexes; `download` checks all others.

tools=$PWD/target/tools
cargo_programs=${CARGO_HOME:-$HOME/.cargo}/bin
export PATH="$tools/bin:$cargo_programs:$PATH:/usr/sbin:/sbin"
export PIP_ROOT_USER_ACTION=ignore

[[ ! -e target || -w target ]] || fail "target belongs to another user; run: sudo chown -R $(id -un) $PWD/target"

scratch=$(mktemp --directory)
trap 'rm -rf "$scratch"' EXIT
# APT downloads as a user of its own.
chmod 755 "$scratch"

say() { printf '== %s\n' "$*"; }

has() { command -v "$1" >/dev/null; }

# Returns whether a program is there, and is at least as new as a version.
has_version() { has "$1" && is_at_most "$2" "$("$1" --version | awk 'NR == 1 { sub(/^v/, "", $2); print $2 }')"; }

failed_steps=()

# Runs a step, and sets `step_status` to its exit code. As the condition of an `if`, the step would ignore `set -e`.
run_step() {
    set +e
    (
        set -e
        "$@"
    )
    step_status=$?
    set -e
}

# Runs a step, and adds it to `failed_steps` instead of exiting if it fails.
attempt() {
    run_step "$@"
    [ "$step_status" -eq 0 ] || failed_steps+=("${2:-$1}")
}

# Installs all items in one step. If that fails, attempts each alone, so that one missing package does not keep the others away.
#
#   attempt_each INSTALLER ITEM...
attempt_each() {
    local item
    run_step "$@"
    case $step_status in
    0) ;;
    "$unusable") failed_steps+=("$1") ;;
    *) for item in "${@:2}"; do attempt "$1" "$item"; done ;;
    esac
}

# The exit code of an installer that can install nothing on this machine.
unusable=3

fail_as_unusable() { (fail "$@") || exit "$unusable"; }

as_root() {
    if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo --preserve-env=http_proxy,https_proxy,no_proxy "$@"; fi
}

# Returns whether the first version is at most the second.
is_at_most() { printf '%s\n' "$1" "$2" | sort --version-sort --check=quiet; }

# Sets `missing` to the packages whose program, or file with an absolute path, is not there, and fails if there are none.
#
#   find_missing PROGRAM=PACKAGE...
find_missing() {
    local pair
    missing=()
    for pair in "$@"; do
        [[ $pair == /* && (-e ${pair%%=*} || -e $tools/root${pair%%=*}) ]] || PATH=$test_path has "${pair%%=*}" || missing+=("${pair#*=}")
    done
    [ "${#missing[@]}" -gt 0 ] || return 1
    has apt-get || fail_as_unusable "this is not Debian; please install what Debian calls ${missing[*]}"
}

# Installs Debian packages on the machine. Neither they nor their dependencies may contain a service.
#
#   install_packages PROGRAM=PACKAGE...
install_packages() {
    find_missing "$@" || return 0
    [ "$(id -u)" -eq 0 ] || { has sudo && [ -z "${PORTOLAN_NO_SUDO:-}" ]; } ||
        fail_as_unusable "some packages are missing; as root, run: apt-get install ${missing[*]}"
    say "Installing these Debian packages on this machine, with their dependencies: ${missing[*]}"
    as_root apt-get update -qq
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove "${missing[@]}" >/dev/null
}

# Unpacks Debian packages and their missing dependencies below target/tools. Their maintainer scripts do not run, so no
# service, account or file appears on the machine, however this ends.
#
#   unpack_packages PROGRAM=PACKAGE...
unpack_packages() {
    # The checkout may have moved.
    wrap_programs
    find_missing "$@" || return 0
    say "Unpacking these Debian packages into target/tools, with their dependencies: ${missing[*]}"
    scratch_apt update
    scratch_apt install --download-only -y --no-install-recommends "${missing[@]}"
    # A program counts as present once it has a wrapper, so an interrupted run must not get any.
    touch "$tools/incomplete"
    extract_downloads "$tools/root"
    rm "$tools/incomplete"
    wrap_programs
}

# Unpacks packages of another Debian release below target/tools/peers, with all their dependencies, and writes a script for
# each program to target/tools/peers/bin. The programs run with the loader and the libraries of that release. Delete
# target/tools/peers to get newer versions.
#
#   unpack_peers RELEASE PROGRAM=PACKAGE...
unpack_peers() {
    local release=$1 peers=$tools/peers
    local root=$peers/$release
    shift
    if [ "$(cat "$root/contents" 2>/dev/null)" != "$*" ]; then
        has apt-get || fail_as_unusable "this is not Debian, so the peers of the benchmarks cannot be unpacked"
        say "Unpacking these packages of Debian $release into target/tools/peers, with their dependencies: ${*#*=}"
        download_from_release "$release" "${@#*=}"
        rm -rf "$peers"
        extract_downloads "$root"
        echo "$*" >"$root/contents"
    fi

    local libraries loader pair name program
    libraries=usr/lib/$(cc -print-multiarch)
    loader=$(cd "$root" && compgen -G "$libraries/ld-linux*.so.*") || fail "$root has no loader; delete it and try again"
    for pair in "$@"; do
        name=${pair%%=*}
        program=usr/sbin/$name
        [ -x "$root/$program" ] || program=usr/bin/$name
        [ -x "$root/$program" ] || fail "the package ${pair#*=} has no program $name"
        # The paths are relative to the script, because the checkout may move.
        cat >"$scratch/wrapper" <<END
#!/bin/sh
root=\${0%/*}/../$release
exec "\$root/$loader" --library-path "\$root/$libraries" "\$root/$program" "\$@"
END
        install -D --compare "$scratch/wrapper" "$peers/bin/$name"
    done
}

# Downloads packages of a Debian release and all their dependencies, from the mirrors that this machine uses.
#
#   download_from_release RELEASE PACKAGE...
download_from_release() {
    local release=$1 mirror security
    local entry="deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]"
    shift
    scratch_apt update
    mirror=$(mirror_with_label Debian)
    security=$(mirror_with_label Debian-Security)
    [ -n "$mirror" ] || fail_as_unusable "APT reaches no Debian mirror; the peers of the benchmarks need a Debian machine or container"
    echo "$entry $mirror $release main" >"$scratch/sources.list"
    [ -z "$security" ] || echo "$entry $security $release-security main" >>"$scratch/sources.list"

    # A step that has failed may have left packages of this machine's release.
    rm -f "$scratch"/archives/*.deb
    # With an empty status file, APT takes no dependency to be installed.
    touch "$scratch/status"
    local options=(-o Dir::Etc::SourceList="$scratch/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Status="$scratch/status" -o APT::Default-Release=)
    scratch_apt "${options[@]}" update
    scratch_apt "${options[@]}" install --download-only -y --no-install-recommends "$@"
}

# Prints the URL of the first of APT's sources that has this label, or nothing.
mirror_with_label() {
    # shellcheck disable=SC2016 # APT expands the field.
    scratch_apt indextargets --format '$(REPO_URI)' "Label: $1" | sed -n 1p
}

# Runs apt-get with package lists and downloads in the scratch directory, so that it needs no root and changes nothing else.
scratch_apt() {
    mkdir -p "$scratch"/{lists,archives}/partial
    apt-get -qq -o Debug::NoLocking=true -o Dir::Cache="$scratch" -o Dir::State::Lists="$scratch/lists" "$@"
}

# Extracts the packages that `scratch_apt` has downloaded into a directory, and deletes them.
extract_downloads() {
    local package
    mkdir -p "$1"
    for package in "$scratch"/archives/*.deb; do
        if [ -e "$package" ]; then dpkg-deb --extract "$package" "$1" && rm "$package" || exit; fi
    done
}

# Writes a script to target/tools/bin for each unpacked program, which runs it with the unpacked libraries.
wrap_programs() {
    local root=$tools/root program name system
    [ ! -e "$tools/incomplete" ] || return 0
    mkdir -p "$tools/bin"
    system=$(cc -print-multiarch)
    # The headless shell reads Chromium's data beside itself, and APT leaves that out if the machine has it.
    if [[ -d $root/usr/lib/chromium && ! -e $root/usr/lib/chromium/icudtl.dat && -d /usr/lib/chromium ]]; then
        cp --recursive --update /usr/lib/chromium "$root/usr/lib"
    fi
    local libraries=$root/usr/lib/$system:$root/lib/$system:$root/usr/lib:$root/usr/lib/$system/pulseaudio:$root/usr/lib/$system/systemd
    for program in "$root"/{,usr/}{bin,sbin}/*; do
        name=${program##*/}
        [ -f "$program" ] || continue
        case $name in
        # Tests copy this static program into images.
        busybox) ln -sf "$program" "$tools/bin/busybox" && continue ;;
        # Debian's own scripts have absolute paths.
        chromium | chromium-headless-shell) program=$root/usr/lib/chromium/$name ;;
        esac
        cat >"$scratch/wrapper" <<END
#!/bin/sh
export LD_LIBRARY_PATH="$libraries" PYTHONPATH="$root/usr/lib/python3/dist-packages"
exec "$program" "\$@"
END
        install --compare "$scratch/wrapper" "$tools/bin/$name"
    done
}

# Installs Python modules into target/tools/python.
#
#   python_modules MODULE=REQUIREMENT...
python_modules() {
    local pair missing=()
    for pair in "$@"; do
        [ -e "$tools/python/${pair%%=*}" ] || missing+=("${pair#*=}")
    done
    [ "${#missing[@]}" -gt 0 ] || return 0
    python3 -m pip --version &>/dev/null || fail_as_unusable "pip is missing; please install what Debian calls python3-pip"
    say "Installing these Python modules into target/tools, with their dependencies: ${missing[*]}"
    python3 -m pip install --quiet --no-warn-conflicts --no-compile --upgrade --target "$tools/python" "${missing[@]}"
}

# Downloads a file, and checks it against the SHA-256 or SHA-512 checksums that its makers publish.
#
#   download URL CHECKSUM_URL FILE
download() {
    install_packages curl=curl
    local curl=(curl --fail --silent --show-error --location) checksum published
    "${curl[@]}" --output "$3" "$1"
    published=$("${curl[@]}" "$2")
    for checksum in "$(sha256sum <"$3")" "$(sha512sum <"$3")"; do
        [[ $published != *"${checksum%% *}"* ]] || return 0
    done
    fail "$1 does not match its checksum in $2; try again later"
}

# Copies conda-forge's build of a program into a directory. Fails if micromamba or the package is not available.
#
#   conda_program PROGRAM PACKAGE DIRECTORY
conda_program() {
    has micromamba &&
        micromamba create --quiet --yes --root-prefix "$scratch/conda" --prefix "$scratch/$1" --channel conda-forge --no-deps "$2" >/dev/null &&
        install -D "$scratch/$1/bin/$1" "$3/$1"
}

# Installs a program that Debian lacks into target/tools: conda-forge's build, or else that of its makers.
# ARCH in the last three arguments stands for amd64 or arm64. Without PATH_IN_ARCHIVE, the URL is that of the program.
#
#   released_program PROGRAM CONDA_PACKAGE URL CHECKSUM_URL [PATH_IN_ARCHIVE]
released_program() {
    say "Installing $1 into target/tools"
    if conda_program "$1" "$2" "$tools/bin"; then return; fi
    local architecture
    architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/; s/armv7l/arm/')
    set -- "${@//ARCH/$architecture}"
    download "$3" "$4" "$scratch/download"
    if [ "$#" -eq 5 ]; then tar --extract --gzip --file "$scratch/download" --directory "$scratch" "$5"; fi
    install -D "$scratch/${5:-download}" "$tools/bin/$1"
}

# Returns whether a program is in PATH, and then links it into target/tools, where the tests look.
link_program() {
    local found
    found=$(command -v "$1") || return 1
    [ "$found" = "$tools/bin/$1" ] || { mkdir -p "$tools/bin" && ln -sf "$found" "$tools/bin/$1"; }
}

# Installs a Rust program beside Cargo: conda-forge's build, a build from PyPI if one is named, or else from its source.
# These programs do little work, so they are not optimized. One that is older than VERSION is replaced.
#
#   rust_program PROGRAM VERSION [PYPI_PACKAGE]
rust_program() {
    if has_version "$1" "$2"; then return; fi
    say "Installing $1 $2 into $cargo_programs"
    if conda_program "$1" "$1==$2" "$cargo_programs" 2>/dev/null; then return; fi
    if [ "$#" -eq 3 ] && python3 -m pip install --quiet --no-deps --only-binary :all: --target "$scratch/pip-$1" "$3==$2" &&
        install -D "$scratch/pip-$1/bin/$1" "$cargo_programs/$1"; then
        return
    fi
    cargo install --locked --force --quiet --debug --config profile.dev.debug=false "$1@$2"
}

rust_version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)

# Returns whether Rust is as new as Cargo.toml asks for.
has_recent_rust() {
    has cargo && has rustc || return 1
    is_at_most "$rust_version" "$(rustc --version | cut -d' ' -f2)"
}

# Prints Rust's name for the system that a C compiler builds for. The compiler knows it better than the kernel does,
# because a 32-bit Raspberry Pi OS runs a 64-bit kernel.
#
#   rust_host "$(cc -dumpmachine)"
rust_host() {
    case $1 in
    arm*) echo armv7-unknown-linux-gnueabihf ;;
    *musl) echo "${1%%-*}-unknown-linux-musl" ;;
    *) echo "${1%%-*}-unknown-linux-gnu" ;;
    esac
}

# Installs Rust with rustup. If the user has an older default toolchain, the new one applies only to this checkout.
rust_toolchain() {
    if has_recent_rust; then return; fi
    local toolchain=${RUST_TOOLCHAIN:-$rust_version} installer
    say "Installing Rust ($toolchain) with rustup, into ${RUSTUP_HOME:-$HOME/.rustup} and ${cargo_programs%/bin}"
    if has rustup; then
        rustup toolchain install --profile minimal --component clippy,rustfmt "$toolchain"
        rustup override set "$toolchain"
    else
        installer=https://static.rust-lang.org/rustup/dist/$(rust_host "$(cc -dumpmachine)")/rustup-init
        download "$installer" "$installer.sha256" "$scratch/rustup-init"
        # The directory for temporary files may not allow programs to run.
        install -D "$scratch/rustup-init" "$tools/rustup-init"
        "$tools/rustup-init" -y --no-modify-path --profile minimal --component clippy,rustfmt --default-toolchain "$toolchain"
    fi
    hash -r
    has_recent_rust || fail "the default Rust toolchain is older than Cargo.toml asks for; run: rustup default $toolchain"
}

# Installs Rust's standard library and a C compiler for the static binary of an architecture.
static_toolchain() {
    local target debian compiler emulator system
    select_architecture "$1"
    # scripts/link/by-use runs the server under QEMU, also for this machine's architecture.
    install_packages "$emulator=qemu-user" python3=python3 openssl=openssl
    if is_native "$1"; then
        install_packages musl-gcc=musl-tools
    else
        system=${compiler%-gcc}
        install_packages "$compiler=gcc-${system//_/-}" "/usr/$system/include/stdint.h=libc6-dev-$debian-cross"
    fi
    if [ ! -d "$(rustc --print target-libdir --target "$target")" ]; then
        say "Installing Rust's standard library for $target"
        rustup target add "$target"
    fi
}

# shellcheck shell=bash disable=SC2034
# Definitions that the scripts share. They read this file in the root of the checkout.

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)

# The architectures of a release.
architectures=(x86_64 aarch64 armv7)

# The names that the files in deploy/ use until a release replaces them. Nobody can register
# a name below .invalid (RFC 6761, section 6.4).
placeholder_image=portolan.invalid/portolan
placeholder_url=https://portolan.invalid

# Where the tests look for programs, whatever the user's PATH is.
test_path=$PWD/target/tools/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

# Prints an error and exits.
fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}

# Exits unless this is Linux.
require_linux() {
    [ "$(uname -s)" = Linux ] || fail "Portolan needs Linux, and this is $(uname -s); use a Linux virtual machine or container"
}

# Sets the names of an architecture: Rust's `target`, its `debian` name, Docker's `platform`,
# the `compiler` of Debian's cross toolchain, and the `emulator`.
select_architecture() {
    case $1 in
    x86_64) target=x86_64-unknown-linux-musl debian=amd64 platform=linux/amd64 compiler=x86_64-linux-gnu-gcc emulator=qemu-x86_64 ;;
    aarch64) target=aarch64-unknown-linux-musl debian=arm64 platform=linux/arm64 compiler=aarch64-linux-gnu-gcc emulator=qemu-aarch64 ;;
    armv7) target=armv7-unknown-linux-musleabihf debian=armhf platform=linux/arm/v7 compiler=arm-linux-gnueabihf-gcc emulator=qemu-arm ;;
    *) fail "unknown architecture '$1'; use one of: ${architectures[*]}" ;;
    esac
}

# Returns whether an architecture is that of this machine. Linux calls armv7 "armv7l".
is_native() { [[ $(uname -m) == "$1"* ]]; }

# Selects Debian's cross compiler for an architecture, except in variables that are already set.
# It compiles the C code of `ring`, SQLite and mimalloc, and runs the linker; Rust supplies musl.
use_cross_compiler() {
    select_architecture "$1"
    local suffix=${target//-/_} setting name
    # Ubuntu's compilers enable _FORTIFY_SOURCE, whose functions exist only in glibc. So do those
    # for large files and 64-bit times, which SQLite does not need for a database in memory,
    # and `backtrace`, which only mimalloc's profiler uses.
    local flags="-U_FORTIFY_SOURCE -U_FILE_OFFSET_BITS -U_TIME_BITS -DSQLITE_DISABLE_LFS -DMI_HAS_EXECINFOH=0"
    for setting in "CARGO_TARGET_${suffix^^}_LINKER=$compiler" "CC_$suffix=$compiler" "CFLAGS_$suffix=$flags"; do
        name=${setting%%=*}
        export "$name=${!name-${setting#*=}}"
    done
}

# Writes a directory to standard output as a .tar.gz that depends only on its files and the commit.
reproducible_archive() {
    tar --create --directory "$(dirname "$1")" --sort=name --mtime="@$(source_time)" --mode=go=u-w \
        --owner=0 --group=0 --numeric-owner "$(basename "$1")" | gzip --no-name
}

# Prints the time that packed files get, in seconds since 1970.
source_time() { echo "${SOURCE_DATE_EPOCH:-$(git log -1 --no-show-signature --format=%ct 2>/dev/null || echo 0)}"; }

//! A `memcpy` for short copies, in place of musl's on x86-64.
//!
//! musl copies with string instructions, which are slow to start, and copies the unaligned ends
//! octet by octet. Nearly all that a query copies is short: names, records, messages. The
//! function is assembly because the compiler turns a copy in Rust into a call of `memcpy`.

#![expect(unsafe_code, reason = "replaces a function of the C library")]

// SAFETY: it obeys the System V calling convention (target in rdi, source in rsi, length in rdx),
// changes only registers that a caller saves, and touches no octet outside of the two ranges.
// Each octet is read before a write can reach it, if the target lies before the source.
std::arch::global_asm!(
    ".pushsection .text.portolan_memcpy,\"ax\"",
    ".p2align 6",
    ".globl portolan_memcpy",
    "portolan_memcpy:",
    // musl's `memmove` jumps to the second name.
    ".if {is_musl}",
    ".globl memcpy, __memcpy_fwd",
    "memcpy:",
    "__memcpy_fwd:",
    ".endif",
    "    mov rax, rdi",
    "    cmp rdx, 16",
    "    jb 4f",
    "    cmp rdx, 64",
    "    ja 8f",
    // Blocks of 16 octets. The last one may overlap the one before it.
    "    sub rdx, 16",
    "    movups xmm1, [rsi + rdx]",
    "    xor ecx, ecx",
    "2:  movups xmm0, [rsi + rcx]",
    "    movups [rdi + rcx], xmm0",
    "    add rcx, 16",
    "    cmp rcx, rdx",
    "    jb 2b",
    "    movups [rdi + rdx], xmm1",
    "    ret",
    // Blocks of 64 octets, likewise.
    "8:  cmp rdx, {long}",
    "    ja 3f",
    "    sub rdx, 64",
    "    movups xmm4, [rsi + rdx]",
    "    movups xmm5, [rsi + rdx + 16]",
    "    movups xmm6, [rsi + rdx + 32]",
    "    movups xmm7, [rsi + rdx + 48]",
    "    xor ecx, ecx",
    "9:  movups xmm0, [rsi + rcx]",
    "    movups xmm1, [rsi + rcx + 16]",
    "    movups xmm2, [rsi + rcx + 32]",
    "    movups xmm3, [rsi + rcx + 48]",
    "    movups [rdi + rcx], xmm0",
    "    movups [rdi + rcx + 16], xmm1",
    "    movups [rdi + rcx + 32], xmm2",
    "    movups [rdi + rcx + 48], xmm3",
    "    add rcx, 64",
    "    cmp rcx, rdx",
    "    jb 9b",
    "    movups [rdi + rdx], xmm4",
    "    movups [rdi + rdx + 16], xmm5",
    "    movups [rdi + rdx + 32], xmm6",
    "    movups [rdi + rdx + 48], xmm7",
    "    ret",
    // A long copy.
    "3:  mov rcx, rdx",
    "    rep movsb",
    "    ret",
    // 8 to 15 octets: the first 8 and the last 8.
    "4:  cmp edx, 8",
    "    jb 5f",
    "    mov rcx, [rsi]",
    "    mov rsi, [rsi + rdx - 8]",
    "    mov [rdi], rcx",
    "    mov [rdi + rdx - 8], rsi",
    "    ret",
    // 4 to 7 octets, likewise.
    "5:  cmp edx, 4",
    "    jb 7f",
    "    mov ecx, [rsi]",
    "    mov esi, [rsi + rdx - 4]",
    "    mov [rdi], ecx",
    "    mov [rdi + rdx - 4], esi",
    "    ret",
    // Fewer, one by one.
    "6:  movzx ecx, byte ptr [rsi]",
    "    mov [rdi], cl",
    "    inc rsi",
    "    inc rdi",
    "7:  sub edx, 1",
    "    jae 6b",
    "    ret",
    ".popsection",
    is_musl = const if cfg!(target_env = "musl") { 1 } else { 0 },
    long = const LONG,
);

/// The length in octets above which a string instruction is worth its startup cost.
const LONG: usize = 1024;

#[cfg(test)]
mod tests {
    use super::LONG;

    unsafe extern "C" {
        /// The assembly `memcpy`, under the name that it has with any C library.
        fn portolan_memcpy(to: *mut u8, from: *const u8, length: usize) -> *mut u8;
    }

    #[test]
    fn every_length_is_copied_at_every_alignment_and_nothing_else_changes() {
        let before: Vec<u8> = (0..=250).cycle().take(3 * LONG).collect();
        for length in 0..LONG + 40 {
            for to in 0..17 {
                // The small distances make the ranges overlap, as they may for `memmove`.
                for from in [0, 1, 7, 16, 17, LONG + 41].map(|distance| to + distance) {
                    let (mut found, mut expected) = (before.clone(), before.clone());
                    expected.copy_within(from..from + length, to);
                    let start = found.as_mut_ptr();
                    let (target, source) = (start.wrapping_add(to), start.wrapping_add(from));
                    // SAFETY: `copy_within` has checked both ranges on a vector of the same length.
                    assert_eq!(unsafe { portolan_memcpy(target, source, length) }, target);
                    assert!(found == expected, "{length} octets from {from} to {to}");
                }
            }
        }
    }
}

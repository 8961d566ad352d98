//! Tables for a terminal.

/// The length beyond which a cell does not widen its column, and shifts only the rest of its own
/// row. The reverse name of an IPv6 address has 72 characters.
const MAX_COLUMN_WIDTH: usize = 64;

/// Formats rows as aligned columns separated by two spaces, one line per row.
pub fn table<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    let width = |column: usize| {
        rows.iter()
            .filter_map(|row| row.get(column))
            .map(|cell| cell.chars().count())
            .filter(|length| *length <= MAX_COLUMN_WIDTH)
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..N).map(width).collect();
    let line = |row: &[String; N]| {
        let cells: Vec<String> = row
            .iter()
            .zip(&widths)
            .map(|(cell, &width)| format!("{cell:width$}"))
            .collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

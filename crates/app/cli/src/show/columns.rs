//! Tables for a terminal.

/// The length beyond which a cell does not widen its column, and shifts only the rest of its own
/// row. The reverse name of an IPv6 address has 72 characters.
const MAX_COLUMN_WIDTH: usize = 64;

/// Formats rows as aligned columns separated by two spaces, one line per row.
pub fn table<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        let lengths = cells.map(|cell| cell.chars().count());
        lengths
            .filter(|length| *length <= MAX_COLUMN_WIDTH)
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..N).map(width).collect();
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(&widths);
        let cells: Vec<String> = cells
            .map(|(cell, &width)| format!("{cell:width$}"))
            .collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

//! Which numbers are costs.

use quorate_limits::Limit;

/// The longest text of a cost.
pub(super) const COST_BYTES_MAX: usize = 64;

/// The cost in a JSON number or a header: a whole number from 0 to [`Limit::LIMIT_MAX`]. `130.0` and `1.3e2` are whole. Nothing
/// is rounded, so this does not use floating point.
pub fn parse_cost(text: &[u8]) -> Option<u64> {
    let text = str::from_utf8(text.trim_ascii()).ok().filter(|text| text.len() <= COST_BYTES_MAX)?;
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    if [whole, fraction].iter().any(|part| part.is_empty() || !part.bytes().all(|byte| byte.is_ascii_digit())) {
        return None;
    }
    // The exponent moves the decimal point. Only zeros may follow it.
    let point = whole.len().saturating_add_signed(exponent.parse::<i8>().ok()?.into());
    let mut digits = whole.bytes().chain(fraction.bytes()).map(|digit| u64::from(digit - b'0'));
    let cost = (0..point).try_fold(0_u64, |cost, _| cost.checked_mul(10)?.checked_add(digits.next().unwrap_or(0)))?;
    (cost <= Limit::LIMIT_MAX && digits.all(|digit| digit == 0)).then_some(cost)
}

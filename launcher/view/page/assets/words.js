// Formatting of numbers and durations.

// grouped formats an integer with thousands separators: 41 200.
export const grouped = (x) => Math.round(x).toLocaleString('en-US').replaceAll(',', '\u202f')

// number formats x with the given number of significant digits.
export function number(x, digits = 4) {
	const size = Math.abs(x)
	if (size !== 0 && (size < 1e-4 || size >= 1e9)) return x.toExponential(digits - 2).replace(/\.?0*e/, 'e')
	return size >= 10 ** digits ? grouped(x) : String(Number(x.toPrecision(digits)))
}

// lasted formats a duration in seconds as the gorun command does: 1.9 s, 38 s, 2 min 5 s, 1 h 12 min.
export function lasted(seconds) {
	if (seconds < 10) return `${Math.max(seconds, 0).toFixed(1)} s`
	const s = Math.round(seconds), m = Math.round(seconds / 60)
	if (s < 60) return `${s} s`
	return s < 3600 ? `${Math.floor(s / 60)} min ${s % 60} s` : `${Math.floor(m / 60)} h ${m % 60} min`
}

export const percent = (share) => (share > 0 && share < 0.005 ? '< 1 %' : `${Math.round(100 * share)} %`)

export const plural = (n, one) => `${grouped(n)} ${one}${n === 1 ? '' : 's'}`

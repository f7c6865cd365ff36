// A chart of one curve. The means are drawn as a line, and the minima and maxima as a band.
import { grouped, lasted, number } from './words.js'

// The fields of a point.
const FIRST = 0, LAST = 1, AT = 2, MEAN = 3, LOW = 4, HIGH = 5

function shape(tag, attributes, text = '') {
	const e = document.createElementNS('http://www.w3.org/2000/svg', tag)
	for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value)
	e.textContent = text
	return e
}

// ticks returns approximately the requested number of round values in a range.
function ticks(low, high, count, least = 0) {
	const rough = (high - low) / count, power = 10 ** Math.floor(Math.log10(rough))
	const apart = Math.max(least, power * ([1, 2, 5].find((m) => m * power >= rough) ?? 10))
	const first = Math.ceil(low / apart)
	return Array.from({ length: count + 1 }, (_, i) => (first + i) * apart).filter((x) => Number.isFinite(x) && x <= high)
}

// logTicks returns 1, 2 and 5 times the powers of ten, or only some of the powers.
function logTicks(low, high, count) {
	const from = Math.log10(low), to = Math.log10(high)
	if (to - from < 1) return ticks(low, high, count)
	if (to - from > count / 2) return ticks(from, to, count, 1).map((e) => 10 ** e).filter(Number.isFinite)
	return ticks(Math.floor(from), to, 2 * count, 1).flatMap((e) => [1, 2, 5].map((m) => m * 10 ** e)).filter((x) => Number.isFinite(x) && x >= low && x <= high)
}

// range returns the y-axis range. The band gets no more room than the line, so that one spike cannot flatten the line.
function range(points, log) {
	const scale = log ? Math.log10 : (x) => x
	const of = (field) => points.map((p) => scale(p[field])).filter(Number.isFinite)
	let low = Math.min(...of(MEAN)), high = Math.max(...of(MEAN))
	const room = (high - low) / 2
	low = Math.max(Math.min(...of(LOW), low), low - room)
	high = Math.min(Math.max(...of(HIGH), high), high + room)
	const pad = (high - low) * 0.04 || Math.abs(high) * 0.1 || 1
	return { scale, low: low - pad, high: high + pad }
}

export class Chart {
	points = []
	pointer = null // mouse position, from the left edge
	width = 0 // of the last drawing

	// view is shared by all charts: { byTime, log, steps, seconds, generations }.
	constructor(box, name, view) {
		Object.assign(this, { name, view, svg: shape('svg', { role: 'img', 'aria-label': `${name} over the run` }) })
		box.replaceChildren(this.svg)
		box.onpointermove = (e) => this.point(e.clientX - box.getBoundingClientRect().left)
		box.onpointerleave = () => this.point(null)
	}

	point(x) {
		this.pointer = x
		this.draw()
	}

	// patch replaces the points starting at an index.
	patch({ from, points }) {
		this.points = this.points.slice(0, from).concat(points)
	}

	draw() {
		const { width, height, top: above, bottom: below } = this.svg.getBoundingClientRect()
		if ((below < 0 || above > innerHeight) && width === this.width) return // drawn when scrolled into view
		this.width = width
		const { byTime } = this.view, points = this.points
		if (points.length === 0) {
			this.svg.replaceChildren(shape('text', { x: width / 2, y: height / 2, 'text-anchor': 'middle' }, `no ${this.name} so far`))
			return
		}
		const log = this.view.log && points.every((p) => p[MEAN] > 0)
		const { scale, low, high } = range(points, log)
		const values = log ? logTicks(10 ** low, 10 ** high, height > 200 ? 6 : 4) : ticks(low, high, height > 200 ? 6 : 4)
		const left = 12 + 6.5 * Math.max(3, ...values.map((v) => number(v, 5).length)), top = 6, bottom = height - 18
		const [from, to] = byTime ? this.view.seconds : this.view.steps
		const x = (v) => +(left + ((v - from) / (to - from || 1)) * (width - left - 4)).toFixed(1)
		const y = (v) => +Math.min(bottom, Math.max(top, bottom - ((scale(v) - low) / (high - low)) * (bottom - top) || bottom)).toFixed(1)
		const along = (p) => x(byTime ? p[AT] : (p[FIRST] + p[LAST]) / 2)
		const path = (some, field) => some.map((p) => `${along(p)} ${y(p[field])}`).join('L')
		const dot = (p, r) => shape('circle', { cx: along(p), cy: y(p[MEAN]), r })

		const drawn = values.flatMap((v) => [
			shape('line', { class: 'grid', x1: left, x2: width, y1: y(v), y2: y(v) }),
			shape('text', { x: left - 6, y: y(v) + 4, 'text-anchor': 'end' }, number(v, 5)),
		])
		const [unit, seconds] = !byTime ? ['', 1] : to > 3 * 3600 ? [' h', 3600] : to > 300 ? [' min', 60] : [' s', 1]
		for (const v of ticks(from / seconds, to / seconds, Math.max(2, Math.floor(width / 85)), byTime ? 0 : 1)) {
			const at = x(v * seconds)
			drawn.push(shape('text', { x: at, y: height - 2, 'text-anchor': at > width - 25 ? 'end' : 'middle' }, number(v, 3) + unit))
		}
		for (const g of this.view.generations) {
			const at = byTime ? g.at : g.step
			if (g.generation > 1 && at >= from && at <= to) drawn.push(shape('line', { class: 'generation', x1: x(at), x2: x(at), y1: top, y2: bottom }))
		}
		drawn.push(
			shape('path', { class: 'band', d: `M${path(points, HIGH)}L${path(points.toReversed(), LOW)}Z` }),
			shape('path', { class: 'mean', d: `M${path(points, MEAN)}` }),
			...(points.length <= 30 ? points : points.slice(-1)).map((p) => dot(p, 2.4)),
		)
		if (this.pointer !== null) {
			const p = points.reduce((a, b) => (Math.abs(along(b) - this.pointer) < Math.abs(along(a) - this.pointer) ? b : a))
			const one = p[FIRST] === p[LAST]
			const reading = one ? `${number(p[MEAN])} · step ${grouped(p[FIRST])}` : `${number(p[MEAN])} (${number(p[LOW], 3)} to ${number(p[HIGH], 3)}) · steps to ${grouped(p[LAST])}`
			drawn.push(dot(p, 4), shape('text', { class: 'reading', x: width, y: top + 8, 'text-anchor': 'end' }, `${reading} · ${lasted(p[AT])}`))
		}
		this.svg.replaceChildren(...drawn)
	}
}

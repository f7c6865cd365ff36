// The page streams updates from /live. Data from the job is always inserted as text, never as markup.
import { Chart } from './chart.js'
import { grouped, lasted, number, percent, plural } from './words.js'

const $ = (id) => document.getElementById(id)
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0)
const KEPT = 1000 // maximum number of events and of log lines
const STILL = 10 // seconds without a step before a warning is shown
const TONES = { 'rank-lost': 'bad', 'host-lost': 'bad', failed: 'bad', stalled: 'bad', slow: 'warn', stays: 'warn', stop: 'warn' }
const ESCAPES = /\x1b\[[0-9;?]*[A-Za-z]/g // terminal color codes

const view = { byTime: false, log: false, steps: [0, 1], seconds: [0, 1], generations: [] }
let token = sessionStorage.getItem('token') ?? ''
let run, parts, charts = new Map(), ended = false

function element(tag, className, ...children) {
	const e = document.createElement(tag)
	if (className) e.className = className
	e.append(...children)
	return e
}

const row = (className, ...cells) => element('tr', className, ...cells.map((text) => element('td', '', text)))

// fill replaces a parent's children. Unchanged children are kept, which preserves their selections and tooltips.
function fill(parent, children) {
	children.forEach((child, i) => {
		const old = parent.childNodes[i]
		if (!old) parent.append(child)
		else if (old.isEqualNode(child)) return
		else if (old.nodeType === Node.ELEMENT_NODE && old.nodeName === child.nodeName && old.attributes.length === child.attributes.length) {
			for (const { name, value } of child.attributes) old.setAttribute(name, value)
			fill(old, [...child.childNodes])
		} else old.replaceWith(child)
	})
	while (parent.childNodes.length > children.length) parent.lastChild.remove()
}

// extend appends to a list and drops its oldest entries.
function extend(list, children) {
	list.append(...children)
	while (list.childElementCount > KEPT) list.firstChild.remove()
}

function say(text, tone) {
	fill($('state'), [new Text(text)])
	$('state').className = `pill ${tone}`
	document.title = [run?.program, text, 'gorun'].filter(Boolean).join(' · ')
}

// begin resets the page, because each connection starts by sending the whole run.
function begin(u) {
	run = u.run
	parts = u.parts
	view.generations = []
	charts = new Map([['own loss', new Chart($('loss'), 'loss', view)]])
	for (const list of [$('curves'), $('logs'), $('events').tBodies[0], $('generations').tBodies[0]]) list.replaceChildren()
	$('program').textContent = run.program
	$('job').textContent = `job ${run.job}`
	$('command').textContent = run.command
	$('bar').replaceChildren(...parts.map((part) => Object.assign(element('span', part), { title: part })))
	$('main').hidden = false
	$('login').hidden = true
}

function showProgress(u) {
	const took = sum(u.lately.parts), each = took / u.lately.steps, stepped = u.lately.steps > 0
	const tile = (name, value, of) => element('div', '', element('dt', '', name), element('dd', '', value, element('small', '', of ? ` ${of}` : '')))
	const left = !u.end && stepped && u.steps > u.step ? `· ${lasted(((u.steps - u.step) * each) / 1000)} left` : ''
	fill($('tiles'), [
		tile('step', grouped(u.step), u.steps && `of ${grouped(u.steps)}`),
		tile('epoch', u.epoch ? grouped(u.epoch) : '–', u.epochs && `of ${grouped(u.epochs)}`),
		tile('loss', u.loss !== null ? number(u.loss) : u.skipped ? 'not finite' : '–'),
		tile('samples/s', took > 0 && u.lately.samples > 0 ? number((1000 * u.lately.samples) / took, 3) : '–'),
		tile('ranks', grouped(u.ranks.length), `on ${plural(new Set(u.ranks.map((r) => r.host)).size, 'host')}`),
		tile('time', lasted(u.age), left),
	])
	Object.assign($('progress'), { hidden: !u.steps, max: u.steps || 1, value: u.step })
	const still = u.age - u.stepped
	if (u.end) say(...(u.end.ok ? ['finished', 'finished'] : u.end.stopped ? ['stopped', 'warn'] : ['failed', 'bad']))
	else if (!stepped) say('no step yet', 'ended')
	else if (still > Math.max(STILL, (3 * each) / 1000)) say(`no step for ${lasted(still)}`, 'warn')
	else say('training', 'good')
	const lacks = u.dropped > 0 && `${grouped(u.dropped)} steps and events are missing on this page`
	const about = [run.user && `started by ${run.user}`, new Date(run.started).toLocaleString(), run.code && `code ${run.code}`, lacks]
	fill($('about'), [new Text(about.filter(Boolean).join(' · '))])
}

function showCurves(u) {
	for (const patch of u.curves ?? []) {
		const key = `${patch.own ? 'own' : 'its'} ${patch.name}`
		if (!charts.has(key)) {
			const plot = element('div', 'plot'), newest = element('b', '')
			$('curves').append(element('section', patch.own ? 'card own' : 'card', element('div', 'heading', element('h2', '', patch.name), newest), plot))
			charts.set(key, Object.assign(new Chart(plot, patch.name, view), { newest }))
		}
		const chart = charts.get(key)
		chart.patch(patch)
		if (chart.newest) chart.newest.textContent = chart.points.length > 0 ? number(patch.newest) : ''
	}
	const first = charts.get('own ms per step')?.points[0]
	view.steps = [first ? first[0] - 1 : 0, u.step]
	view.seconds = [0, u.stepped]
	if (u.run || u.curves || u.generations) draw()
}

let drawing = false
function draw() {
	if (drawing) return
	drawing = true
	requestAnimationFrame(() => {
		drawing = false
		for (const chart of charts.values()) chart.draw()
	})
}

function showBill({ lately, whole }) {
	const share = (bill, i) => bill.parts[i] / sum(bill.parts) || 0
	parts.forEach((_, i) => ($('bar').children[i].style.width = `${100 * share(lately, i)}%`))
	fill($('bill').tBodies[0], parts.map((part, i) => (lately.steps === 0 ? row(part, part, '–', '–', '–')
		: row(part, part, (lately.parts[i] / lately.steps).toFixed(2), percent(share(lately, i)), percent(share(whole, i))))))
}

function showRanks({ ranks }) {
	const few = ranks.length <= 12
	const chip = (r) => {
		const waited = r.waited >= 0.1 ? ` · others wait for it ${percent(r.waited)} of the time` : ''
		const e = element('span', `rank ${r.state}`, few ? `rank ${r.rank} ${r.state}` : r.rank, element('small', '', `step ${grouped(r.step)}${waited}`))
		e.title = `rank ${r.rank} ${r.state} · pid ${r.pid} · generation ${r.generation}${waited}`
		return e
	}
	$('hosts').className = few ? 'few' : ''
	fill($('hosts'), [...Map.groupBy(ranks, (r) => r.host)].map(([host, some]) => element('div', '',
		element('h3', '', host, element('small', '', ` ${plural(some.length, 'rank')}`)), element('div', 'ranks', ...some.map(chip)))))
	fill($('legend'), [...Map.groupBy(ranks, (r) => r.state)].map(([state, some]) => element('span', state, `${some.length} ${state}`)))
}

function showStory(u) {
	if (u.generations) {
		view.generations = u.generations
		$('generations').tBodies[0].replaceChildren()
		extend($('generations').tBodies[0], u.generations.map((g) => row('', g.generation, lasted(g.at), grouped(g.step), g.size, g.detail)))
	}
	extend($('events').tBodies[0], (u.events ?? []).map((e) => row(TONES[e.event], lasted(e.at), e.line)))
	extend($('logs'), (u.lines ?? []).map((l) => element('div', l.origin === 2 ? 'gorun' : '', l.text.replace(ESCAPES, '') || ' ')))
}

function showVerdict({ end }) {
	ended = Boolean(end)
	$('verdict').hidden = !end
	if (!end) return
	const values = Object.entries(end.values ?? {}).map(([name, value]) => `${name} ${number(value)}`)
	const how = end.ok ? 'Finished' : `${end.stopped ? 'Stopped' : 'Failed'} with status ${end.status}`
	$('verdict').className = `banner ${end.ok ? 'good' : end.stopped ? 'warn' : 'bad'}`
	$('verdict').replaceChildren(element('b', '', `${how}. `), element('span', '', [end.line, ...values].filter(Boolean).join(' · ')))
}

function show(u) {
	if (u.run) begin(u)
	for (const part of [showVerdict, showStory, showCurves, showProgress, showBill, showRanks]) part(u)
}

function complain(text) {
	$('trouble').hidden = !text
	$('trouble').textContent = text
}

// read displays updates until the connection closes. An EventSource cannot send the token.
async function read(response) {
	const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
	for (let rest = '', got; !(got = await reader.read()).done;) {
		const updates = (rest + got.value).split('\n\n')
		rest = updates.pop()
		for (const text of updates) show(JSON.parse(text.slice('data: '.length)))
	}
}

// follow keeps reconnecting until the job has ended or a token is needed.
async function follow() {
	let trouble = 'Lost the connection to gorun, so this data is out of date. The page will update when it reconnects.'
	try {
		const response = await fetch('live', { headers: token ? { Authorization: `Bearer ${token}` } : {} })
		if (response.status === 401) {
			complain(token ? 'Incorrect token for this job.' : '')
			say('locked', 'ended')
			$('login').hidden = false
			return $('token').focus()
		}
		if (response.ok) {
			complain('')
			await read(response)
		} else trouble = await response.text()
	} catch (error) {
		console.warn(error)
	}
	if (ended) return
	complain(trouble)
	say('not connected', 'bad')
	setTimeout(follow, 1000)
}

$('login').onsubmit = (e) => {
	e.preventDefault()
	token = $('token').value.trim().replace(/[^!-~]/g, '?') // tokens and headers contain only printable ASCII
	sessionStorage.setItem('token', token)
	$('login').hidden = true
	follow()
}
function choose() {
	view.byTime = $('axis').querySelector(':checked').value === 'time'
	view.log = $('log').checked
	draw()
}
$('axis').onchange = $('log').onchange = choose
onresize = onscroll = draw
choose()
follow()

// node onnxruntime.js write BUNDLE IMAGES.gz OUT.npy       images as the model takes them
// node onnxruntime.js labels LABELS.gz OUT.npy             the right classes
// node onnxruntime.js compare BUNDLE IN.npy ANSWERS.npy [OTHERS]   ONNX Runtime's answers beside
//     others: alike but for rounding or, where a number of others is given, in all but so many classes
'use strict'
const fs = require('fs')
const path = require('path')
const zlib = require('zlib')
const ort = require('onnxruntime-node')

// npy is a float32 array as numpy.save writes it.
function npy(shape, data) {
	let head = `{'descr': '<f4', 'fortran_order': False, 'shape': (${shape.join(', ')},), }`
	head += ' '.repeat(63 - ((head.length + 10) % 64)) + '\n'
	const size = Buffer.alloc(2)
	size.writeUInt16LE(head.length)
	return Buffer.concat([Buffer.from('\x93NUMPY\x01\x00', 'latin1'), size, Buffer.from(head, 'latin1'), Buffer.from(data.buffer)])
}

function read(file) {
	const all = fs.readFileSync(file)
	const begin = 10 + all.readUInt16LE(8)
	const shape = /'shape': \(([^)]*)\)/.exec(all.toString('latin1', 10, begin))[1].split(',').filter((d) => d.trim()).map(Number)
	return { shape, data: new Float32Array(all.buffer.slice(all.byteOffset + begin, all.byteOffset + all.length)) }
}

async function main([command, bundle, input, output, others]) {
	if (command === 'labels') {
		const labels = Float32Array.from(zlib.gunzipSync(fs.readFileSync(bundle)).subarray(8))
		fs.writeFileSync(input, npy([labels.length, 1], labels))
		return
	}
	const model = await ort.InferenceSession.create(path.join(bundle, '1', 'model.onnx'), { intraOpNumThreads: 1 })
	if (command === 'write') {
		const { divide, in_model: inModel } = JSON.parse(fs.readFileSync(path.join(bundle, '1', 'preprocessing.json')))
		const takes = shapeOf(bundle)
		const pixels = zlib.gunzipSync(fs.readFileSync(input)).subarray(16)
		const data = Float32Array.from(pixels, (v) => inModel ? v : Math.fround(v / divide))
		const row = takes.reduce((n, d) => n * d, 1)
		fs.writeFileSync(output, npy([data.length / row, ...takes], data))
		return
	}
	const given = read(input)
	const theirs = read(output)
	const { [model.outputNames[0]]: answer } = await model.run({ [model.inputNames[0]]: new ort.Tensor('float32', given.data, given.shape) })
	const classes = theirs.shape[1]
	let most = 0
	let beyond = 0
	let other = 0
	for (let row = 0; row < theirs.shape[0]; row++) {
		const a = theirs.data.subarray(row * classes, (row + 1) * classes)
		const b = answer.data.subarray(row * classes, (row + 1) * classes)
		for (let k = 0; k < classes; k++) {
			const d = Math.abs(a[k] - b[k])
			most = Math.max(most, d)
			// float32 has no finer steps than 2⁻²³ of a number.
			if (!(d <= 1e-5 * Math.max(1, Math.abs(b[k])))) beyond++
		}
		if (a.indexOf(Math.max(...a)) !== b.indexOf(Math.max(...b))) other++
	}
	console.log(`${path.basename(bundle)}: ${theirs.shape[0]} images, largest difference ${most.toExponential(2)}, ${other} other classes`)
	if (answer.data.length !== theirs.data.length) throw new Error(`${theirs.data.length} answers, want ${answer.data.length}`)
	if (others !== undefined) {
		if (other > Number(others)) throw new Error(`${other} images are of another class, at most ${others} may be`)
		return
	}
	if (beyond > 0 || other > 0) throw new Error(`${beyond} answers differ by more than 1e-5`)
}

// shapeOf is a row's shape, from the configuration for Triton.
function shapeOf(bundle) {
	const config = fs.readFileSync(path.join(bundle, 'config.pbtxt'), 'utf8')
	return /^input .* dims: \[ ([^\]]*) \]/m.exec(config)[1].split(',').map(Number)
}

main(process.argv.slice(2)).catch((error) => {
	console.error(`onnxruntime: ${error.message}`)
	process.exit(1)
})

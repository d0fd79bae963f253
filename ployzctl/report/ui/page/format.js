// Numbers and times as text.

/** @param {number} count @param {string} noun */
export function counted(count, noun) {
	return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}

/** @param {number} ms */
export function duration(ms) {
	const seconds = ms / 1000;

	if (ms < 1000) return `${Math.round(ms)} ms`;
	if (seconds < 10) return `${seconds.toFixed(1)} s`;
	return span(ms);
}

/** Like duration(), in whole seconds at best. @param {number} ms */
export function span(ms) {
	const seconds = Math.floor(ms / 1000);

	if (seconds < 120) return `${seconds} s`;
	if (seconds < 2 * 3600) return `${Math.floor(seconds / 60)} min`;
	if (seconds < 48 * 3600) return `${Math.floor(seconds / 3600)} h`;
	return `${Math.floor(seconds / 86400)} days`;
}

/** Two clocks may differ by this much without a remark. */
export const CLOCK_MS = 5000;

const LATENCY_MS = 1000; // a smaller difference of the clocks may be the time that an event has taken
let skewMs = 0;

/** @param {string | undefined} time The present, by the clock of the cluster. */
export function setClock(time) {
	const skew = Date.parse(time ?? '') - Date.now();

	skewMs = Math.abs(skew) > LATENCY_MS ? skew : 0;
}

/** The time of the cluster, in milliseconds since the epoch. */
export function now() {
	return Date.now() + skewMs;
}

/** @param {number} ms since the epoch, by the clock of the cluster */
export function relative(ms) {
	const ahead = ms - now();

	return ahead > CLOCK_MS ? `in ${span(ahead)}` : `${span(Math.max(-ahead, 0))} ago`;
}

/** The date and the time, in the reader's time zone. @param {string} when RFC 3339 */
export function date(when) {
	return new Date(when).toLocaleString(undefined, { timeZoneName: 'short' });
}

/** @param {number} count */
export function bytes(count) {
	const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
	const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), units.length - 1);
	const value = count / 1024 ** power;

	return `${value.toFixed(value < 10 && power > 0 ? 1 : 0)} ${units[power]}`;
}

/** Shows the characters that would hide or reorder text, as ployzctl does. @param {string} text */
export function visible(text) {
	return text.replace(/(?!\t)[\p{Cc}\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff]/gu,
		character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Removes the codes with which a program colours its output, or clears the rest of a line. @param {string} text */
export function uncoloured(text) {
	// eslint-disable-next-line no-control-regex -- the codes begin with ESC
	return text.replace(/\x1b\[[\d;:]*[mK]/g, '');
}

/** Joins words as in "a, b and c". @param {string[]} words */
export function listed(words) {
	return new Intl.ListFormat('en-GB').format(words);
}

/** Orders m2 before m10. */
export const compare = new Intl.Collator('en', { numeric: true }).compare;

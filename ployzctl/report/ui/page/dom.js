// Builds elements, and updates the document in place. Strings only ever become text nodes or attribute values.
import { visible } from './format.js';

/** @typedef {Node | string | number | null | undefined | false} Leaf */
/** @typedef {Leaf | Children} Child */
/** @typedef {{ readonly length: number, [index: number]: Child }} Children */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Attributes */

/** @param {Element} element @param {Child} child */
function append(element, child) {
	if (Array.isArray(child)) {
		for (const item of child) append(element, item);
	} else if (child instanceof Node) {
		element.append(child);
	} else if (child || child === 0) {
		element.append(document.createTextNode(visible(String(child))));
	}
}

/** @template {Element} E @param {E} element @param {Attributes} attributes @param {Child[]} children */
function fill(element, attributes, children) {
	for (const [name, value] of Object.entries(attributes)) {
		if (value !== false && value !== null && value !== undefined) element.setAttribute(name, value === true ? '' : String(value));
	}
	append(element, children);
	return element;
}

/** @param {string} tag @param {Attributes} attributes @param {Child[]} children */
export function h(tag, attributes = {}, ...children) {
	return fill(document.createElement(tag), attributes, children);
}

/** @param {string} tag @param {Attributes} attributes @param {Child[]} children */
export function svg(tag, attributes = {}, ...children) {
	return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);
}

/** @param {Element} old @param {Element} wanted */
function copyAttributes(old, wanted) {
	for (const name of old.getAttributeNames()) {
		// The reader decides whether a <details> is open.
		if (!wanted.hasAttribute(name) && name !== 'open') old.removeAttribute(name);
	}
	for (const { name, value } of wanted.attributes) {
		if (old.getAttribute(name) !== value) old.setAttribute(name, value);
	}
}

/** @param {Node} node */
function identity(node) {
	return node instanceof Element ? `${node.nodeName} ${node.getAttribute('data-key')}` : node.nodeName;
}

/**
 * Gives `parent` these children, and keeps the nodes that match, so that the focus, the selection and the scroll
 * positions survive an update.
 * @param {Element} parent @param {Node[]} children
 */
export function update(parent, children) {
	const wanted = new Set(children.map(identity));
	/** @type {ChildNode | null} */
	let old = parent.firstChild;
	const drop = () => {
		const next = old?.nextSibling ?? null;
		old?.remove();
		old = next;
	};

	for (const child of children) {
		while (old && !wanted.has(identity(old))) drop();
		if (!old || identity(old) !== identity(child)) {
			parent.insertBefore(child, old);
			continue;
		}
		if (old instanceof Element && child instanceof Element) {
			if (!old.isEqualNode(child)) {
				copyAttributes(old, child);
				update(old, [...child.childNodes]);
			}
		} else if (old.nodeValue !== child.nodeValue) {
			old.nodeValue = child.nodeValue;
		}
		old = old.nextSibling;
	}
	while (old) drop();
}

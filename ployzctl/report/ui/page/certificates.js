// The view `certificates`: the state and the expiry of each host's certificate.
import { h } from './dom.js';
import { badge, empty, heading, link, loaded, muted, notice, outside, routeUrl, table, time } from './parts.js';
import { topic } from './store.js';
/** @import { Certificate, Cluster, State, View } from './model.js' */

/** @param {Certificate} certificate @returns {State} */
function stateOf({ state, usable, problem }) {
	if (state === 'pending' || state === 'ordering') return { label: state, tone: 'busy' };
	if (!usable) return { label: state === 'failed' ? 'failed' : 'unusable', tone: 'bad' };
	return { label: state === 'failed' ? 'renewal failed' : state, tone: problem ? 'warn' : 'good' };
}

/** @param {Cluster} cluster @param {Certificate} view */
function row(cluster, view) {
	const { host, namespace, kind, certificate, renew_s: renewal, problem } = view;
	const url = routeUrl(namespace, `${host}/`);

	return {
		key: host,
		cells: [
			url ? h('a', outside(url), host) : host,
			link(['namespaces', namespace], namespace),
			[badge(stateOf(view)), problem && h('div', {}, cluster.named(problem))],
			[kind, certificate?.issuer && h('div', { class: 'muted' }, certificate.issuer)],
			certificate?.not_after_s ? time(certificate.not_after_s * 1000) : muted('no certificate'),
			renewal ? time(renewal * 1000) : muted('never'),
		],
	};
}

/** @param {Cluster} cluster @returns {View} */
export function certificatesView(cluster) {
	return {
		title: 'Certificates',
		topics: ['urls'],
		content: [
			heading('Certificates', 'One for each host whose route has TLS.'),
			loaded(cluster, topic('status'), ({ certificates, certificates_error: error }) => {
				if (error) return notice('warn', `The certificates cannot be read: ${cluster.named(error)}.`);
				if (!certificates.length) return empty('No route has TLS. To get a certificate, add ', h('code', {}, 'tls: auto'), ' to a route.');
				return table(['Host', 'Namespace', 'State', 'Issuer', 'Expires', 'Renewal'], certificates.map(view => row(cluster, view)));
			}),
		],
	};
}

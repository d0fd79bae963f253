// The rules for all JavaScript of the tree. tests/lint sets NODE_PATH to the packages.
const { configs } = require('@eslint/js');
const globals = require('globals');

module.exports = [
	configs.recommended,
	{ rules: { eqeqeq: 'error', 'no-shadow': 'error', 'no-var': 'error', 'prefer-const': 'error' } },
	{ files: ['ployzctl/report/ui/page/*.js'], languageOptions: { globals: globals.browser } },
	// These scripts also have functions that run in the browser.
	{ files: ['tests/*/{ui,story,incidents}/*.mjs'], languageOptions: { globals: { ...globals.browser, ...globals.nodeBuiltin } } },
	{ files: ['tests/cluster/spellings/*.mjs', 'tests/program/routed/*.mjs'], languageOptions: { globals: globals.nodeBuiltin } },
	{ files: ['tests/setup/eslint/config.js'], languageOptions: { sourceType: 'commonjs' } },
];

// The rules for all JavaScript of the tree. tests/lint sets NODE_PATH to the packages.
const { configs } = require('@eslint/js');

module.exports = [
	configs.recommended,
	{ rules: { eqeqeq: 'error', 'no-shadow': 'error', 'no-var': 'error', 'prefer-const': 'error' } },
	{ files: ['tests/eslint/config.js'], languageOptions: { sourceType: 'commonjs' } },
];

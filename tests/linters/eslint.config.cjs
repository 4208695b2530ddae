// SPDX-License-Identifier: Apache-2.0
const js = require('@eslint/js');
const globals = require('globals');

// Tests of the dashboard have code for both Node.js and the browser.
module.exports = [
    js.configs.recommended,
    { languageOptions: { globals: globals.browser } },
    { ignores: ['broker/**'], languageOptions: { globals: globals.node } },
];

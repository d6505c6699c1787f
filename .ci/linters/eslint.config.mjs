// The usual rules, for programs that Node.js runs. `.ci/lint` copies this file to where the packages are installed.
import js from "@eslint/js";
import globals from "globals";

export default [js.configs.recommended, { languageOptions: { globals: globals.node } }];

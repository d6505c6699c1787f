// The usual rules, for Node.js and the console. `.ci/lint` copies this file to where the packages are installed.
import js from "@eslint/js";
import globals from "globals";

const pages = ["**/console/pages/*.js"];

export default [
  js.configs.recommended,
  { ignores: pages, languageOptions: { globals: globals.node } },
  { files: pages, languageOptions: { globals: globals.browser } },
];

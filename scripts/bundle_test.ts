// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { runBundle } from "../lib/base/bundles.ts";
import { requireAscii, toScript, withRequire } from "./bundle.ts";

const SHIM = 'var $t=(t=>typeof require<"u"?require:typeof Proxy<"u"?new Proxy(t,{get:(e,n)=>' +
  '(typeof require<"u"?require:e)[n]}):t)(function(t){if(typeof require<"u")return ' +
  `require.apply(this,arguments);throw Error('Dynamic require of "'+t+'" is not supported')});`;

Deno.test("a bundle can require built-in modules when the minifier names require with a $", async () => {
  const file = await Deno.makeTempFile({ suffix: ".mjs" });
  try {
    await Deno.writeTextFile(file, withRequire(`${SHIM}export default $t("node:path").sep;`));
    strictEqual((await import(`file://${file}`)).default, "/");
  } finally {
    await Deno.remove(file);
  }
});

Deno.test("requireAscii() shows where a bundle has another character", () => {
  requireAscii("var a=/ms|\\u03bcs/;");
  throws(() => requireAscii("var a=/ms|μs/;"), /write "μ" as a \\u escape in: var a=/);
});

Deno.test("toScript() keeps each form of import, top-level await and strict mode", async () => {
  const module = 'import a,{sep as $b,delimiter}from"node:path";import*as c from"os";' +
    'import"node:net";var text=\'import x from "node:fs";\';import d from"node:os";' +
    'import{isIP as e} from "node:net";await 0;' +
    'return[a.sep,$b,delimiter,c.EOL,d.EOL,e("::1"),text,(function(){return this})()]';
  deepStrictEqual(
    await runBundle("test", new TextEncoder().encode(toScript(module))),
    ["/", "/", ":", "\n", "\n", 6, 'import x from "node:fs";', undefined],
  );
  throws(() => toScript('import a from"package";'), { name: "SyntaxError" });
});

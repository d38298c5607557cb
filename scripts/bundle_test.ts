// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual, throws } from "node:assert/strict";
import { requireAscii, withRequire } from "./bundle.ts";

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

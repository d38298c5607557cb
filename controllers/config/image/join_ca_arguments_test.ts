// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { parse, parseAllDocuments, stringify } from "yaml";
import { argumentsWithJoinCa } from "./join_ca_arguments.ts";
import { rejoinSchematic } from "./rejoin_schematic.ts";
import { withInline } from "./site_arguments.ts";

const URL_ARG = "siderolink.api=https://batuta.example:8090";
const OWN = "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: own\n";
const PACKED = zstdCompressSync(OWN).toString("base64");

function contentOf(config: string): string {
  return parseAllDocuments(config).map((each) => each.get("certificates") ?? each.get("kind"))
    .join();
}

/** Each argument with a configuration, as its name and its CAs and other kinds. */
function configsIn(args: readonly string[]): string[] {
  return args.flatMap((arg) => {
    const [, name, value] = /^talos\.config\.(\w+)=(.*)/.exec(arg) ?? [];
    if (value === undefined) return [];
    return `${name}: ${contentOf(zstdDecompressSync(Uint8Array.fromBase64(value)).toString())}`;
  });
}

Deno.test("the CA joins the operator's own configuration, and never replaces it", () => {
  const cases: [string[], string[]][] = [
    [[], ["inline: CA"]],
    [["talos.config=none"], ["inline: CA"]],
    [[`quiet talos.config.inline=${PACKED}`], ["inline: HostnameConfig,CA"]],
    [[PACKED.slice(0, 9), PACKED.slice(9)].map((part) => `talos.config.inline=${part}`), [
      "inline: HostnameConfig,CA",
    ]],
    [[`talos.config.early=${PACKED}`], ["early: HostnameConfig,CA"]],
    [["talos.config=https://example.org/own"], ["early: CA"]],
    [argumentsWithJoinCa([], "another server's"), ["inline: CA"]],
  ];
  for (const [args, wanted] of cases) {
    deepStrictEqual(configsIn(argumentsWithJoinCa(args, "CA")), wanted, args.join(" "));
    deepStrictEqual(argumentsWithJoinCa(args, ""), args);
  }
});

Deno.test("an installed image gets the CA once, where its own configuration is", () => {
  const joinArgs = argumentsWithJoinCa([URL_ARG], "CA");
  const plain = rejoinSchematic("", joinArgs) ?? "";
  deepStrictEqual(configsIn(parse(plain).customization.extraKernelArgs), ["inline: CA"]);
  const embedded = rejoinSchematic(
    stringify({ customization: { embeddedMachineConfiguration: OWN } }),
    joinArgs,
  ) ?? "";
  const { customization } = parse(embedded);
  deepStrictEqual(customization.extraKernelArgs, [URL_ARG]);
  strictEqual(contentOf(customization.embeddedMachineConfiguration), "HostnameConfig,CA");
  for (const text of [plain, embedded]) strictEqual(rejoinSchematic(text, joinArgs), undefined);
});

Deno.test("on a full command line, the site's CA bundle gives way to the join CA", () => {
  const siteWith = (caBundle: string) => ({ caBundle, mirrors: [], timeServers: [] });
  const large = crypto.getRandomValues(new Uint8Array(2000)).toBase64();
  deepStrictEqual(configsIn(withInline([URL_ARG], siteWith("site"), "CA")), ["inline: site,CA"]);
  deepStrictEqual(configsIn(withInline([URL_ARG], siteWith(large), "CA")), ["inline: CA"]);
});

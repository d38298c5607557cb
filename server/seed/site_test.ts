// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual, throws } from "node:assert/strict";
import { zstdDecompressSync } from "node:zlib";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { secureRandom } from "../../link/addresses.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import { Site, SiteRevision } from "../../resources/site/site.ts";
import { exampleCa, exampleSite } from "../../talos/config/testing_site.ts";
import { withoutPassword } from "../../talos/config/site.ts";
import { readCaBundle } from "../config/ca_bundle.ts";
import { parseConfig } from "../config/parse_config.ts";
import { seedState } from "./seed.ts";
import { withSiteDocuments } from "../../controllers/config/image/site_arguments.ts";
import { customizationWithSite, omitsCaBundle } from "./site_media.ts";

function configOf(more: object) {
  return parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
    state: { kind: "memory" },
    ...more,
  }));
}

async function seeder(cleanup: AsyncDisposableStack) {
  const state = cleanup.adopt(
    await openState({ store: openMemoryStore() }),
    (state) => state.close(),
  );
  const seed = async (more: object): Promise<string | undefined> => {
    await seedState(state, configOf(more), { version: "0", random: secureRandom });
    return listResources(state, Site)[0]?.spec.revision;
  };
  const file = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
  return { state, seed, file };
}

Deno.test("seedSite() adds a revision only when the settings change", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, seed } = await seeder(cleanup);
  const proxy = {
    url: "http://proxy:3128",
    username: "a",
    password: "zq9wk4",
    noProxy: ["A, .b;"],
  };
  const builtIn = { registry: { enabled: true, offline: true }, ntp: { enabled: true } };
  const revisions = [];
  for (
    const more of [
      {},
      { site: { proxy } },
      { site: { proxy: { ...proxy, noProxy: ["a", ".b"] } } },
      { site: { proxy }, ...builtIn },
      { site: { proxy: { ...proxy, password: "other" } }, ...builtIn },
      {},
    ]
  ) revisions.push(await seed(more));
  deepStrictEqual(revisions, ["", "1", "1", "2", "3", "4"]);
  const all = listResources(state, SiteRevision).map(({ spec }) => spec);
  deepStrictEqual(all.map(({ proxy }) => proxy?.passwordRevision), ["1", "1", "3", undefined]);
  doesNotMatch(JSON.stringify(all), /zq9wk4/);
  deepStrictEqual(all[0]?.proxy?.noProxy, ["batuta.example.org", "a", ".b"]);
  deepStrictEqual(all[1]?.timeServers, ["batuta.example.org"]);
  const { registry, endpoints, skipFallback } = all[1]?.mirrors[0] ?? {};
  deepStrictEqual(
    [registry, endpoints?.[0], skipFallback],
    ["*", "http://batuta.example.org:5000", true],
  );
  deepStrictEqual(all[1]?.builtIn, [...endpoints ?? [], "batuta.example.org"]);
});

Deno.test("a provider's join configuration has the site's CA, and no key from its file", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, seed, file } = await seeder(cleanup);
  const ca = await exampleCa();
  const key = "-----BEGIN PRIVATE KEY-----\nzq9wk4\n-----END PRIVATE KEY-----\n";
  await Deno.writeTextFile(file, `\ufeff# Site\n${ca}${key}${ca}`.replaceAll("\n", "\r\n"));
  strictEqual(readCaBundle(file), ca);
  await seed({ site: { caBundle: file, timeServers: ["ntp"] }, infraProviders: [{ id: "vm" }] });
  const join = peekResource(state, ProviderJoinConfig, "vm")?.spec.config;
  match(join?.config ?? "", /SideroLinkConfig[^]*TrustedRootsConfig[^]*BEGIN CERT/);
  doesNotMatch(join?.config ?? "", /TimeSyncConfig/);
  const inline = join?.kernelArgs.at(-1)?.replace("talos.config.inline=", "") ?? "";
  match(zstdDecompressSync(Uint8Array.fromBase64(inline)).toString(), /BEGIN CERT/);
  await Deno.writeTextFile(file, key);
  throws(() => readCaBundle(file), /contains no PEM certificate/);
  await Deno.writeTextFile(file, ca.slice(0, 200));
  throws(() => readCaBundle(file), /Cannot read site.caBundle/);
});

Deno.test("boot media get what their Talos version reads, within the kernel's limit", async () => {
  const site = withoutPassword(await exampleSite());
  const plain = { args: ["a=b"], embedded: "" };
  deepStrictEqual(customizationWithSite(plain, undefined, 13), { extraKernelArgs: ["a=b"] });
  const recent = customizationWithSite(plain, site, 13);
  deepStrictEqual(recent.extraKernelArgs, ["a=b"]);
  match(recent.embeddedMachineConfiguration ?? "", /TrustedRoots[^]*harbor[^]*ntp\.example/);
  doesNotMatch(recent.embeddedMachineConfiguration ?? "", /proxy/);
  match(customizationWithSite(plain, site, 11).extraKernelArgs[1] ?? "", /^talos.config.inline=/);
  const large = { ...site, caBundle: secureRandom(1500).toBase64() };
  deepStrictEqual(customizationWithSite(plain, large, -1), { extraKernelArgs: ["a=b"] });
  ok(omitsCaBundle([], large) && !omitsCaBundle([], site));
  const proxy = {
    url: "http://p",
    username: "",
    passwordRevision: "",
    noProxy: [],
    forServer: true,
  };
  ok(
    customizationWithSite(plain, { ...site, proxy }, 13).extraKernelArgs
      .includes("talos.environment=https_proxy=http://p"),
  );
});

Deno.test("a Talos of unknown version gets the CA bundle, and no newer document", async () => {
  const config = withSiteDocuments("", withoutPassword(await exampleSite()), -1);
  deepStrictEqual(config.match(/^kind: .*/gm), ["kind: TrustedRootsConfig"]);
});

Deno.test("the sections site and netboot refuse mistakes, and show no password", () => {
  const cases: readonly (readonly [object, RegExp])[] = [
    [
      { site: { proxy: { url: "http://a:zq9wk4@proxy" } } },
      /put credentials in site.proxy.username/,
    ],
    [{ site: { proxy: { url: "a:zq9wk4@proxy" } } }, /site.proxy.url/],
    [{ site: { proxy: { username: "a" } } }, /site.proxy.url is required/],
    [{ site: { proxy: { url: "http://p", password: "zq9wk4" } } }, /username is required/],
    [{ site: { timeServers: ["ntp:123"] } }, /without a port/],
    [{ site: { registryMirrors: [{ registry: "https://a" }] } }, /without a scheme[^]*one URL/],
    [{ netboot: { enabled: true } }, /allowedNetworks is required[^]*talosVersion is required/],
    [{ netboot: { allowedNetworks: ["192.0.2.0/33"] } }, /CIDR/],
    [{ netboot: { kernelArgs: ["a\nshell"] } }, /kernel argument/],
  ];
  for (const [more, expected] of cases) {
    throws(
      () => configOf(more),
      ({ message }) => expected.test(message) && !/zq9wk4/.test(message),
    );
  }
});

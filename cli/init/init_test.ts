// SPDX-License-Identifier: AGPL-3.0-or-later

import {
  deepStrictEqual,
  match,
  notStrictEqual,
  ok,
  rejects,
  strictEqual,
  throws,
} from "node:assert/strict";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { renderConfig } from "./config_text.ts";
import { findKeyToKeep, requireNewServer, writeServerFiles } from "./files.ts";
import { layoutOf } from "./layout.ts";
import { chooseSettings, type Flags } from "./settings.ts";

const { parseConfig } = await import("../../server/config/parse_config.ts");
const DOMAIN = "batuta.example.org";

function configOf(flags: Flags, directory?: string) {
  const settings = chooseSettings({ domain: DOMAIN, ...flags }, undefined);
  const keys = [`age1${"q".repeat(58)}`];
  return parseConfig(renderConfig(settings, layoutOf(directory), { etcd: keys, server: keys }));
}

Deno.test("chooseSettings() asks for what the flags leave open, and again after a bad answer", () => {
  const answers = [
    "https://a.example",
    " Bücher.Example.ORG. ",
    "ALT",
    "maybe",
    "y",
    "a@b.example",
  ];
  const questions: string[] = [];
  const settings = chooseSettings({}, (question) => answers[questions.push(question) - 1] ?? "");
  deepStrictEqual(settings, {
    domain: "xn--bcher-kva.example.org",
    distribution: "alt",
    factory: "https://factory.altlinux.space",
    acme: { email: "a@b.example", directory: undefined },
  });
  match(questions[1] ?? "", /without a scheme/);
  match(questions[2] ?? "", /factory.talos.dev[^]*factory.altlinux.space/);
  chooseSettings({ domain: DOMAIN, distribution: "talos", acme: false }, () => {
    throw new Error("nothing is left to ask");
  });
  for (const domain of ["", "a:1", "a..b", "-a.b", "a b", "a\nb: c", "1.2.3"]) {
    throws(() => chooseSettings({ domain }, undefined), /--domain must be/);
  }
});

Deno.test("chooseSettings() names only the factory of --image-factory in its question", () => {
  let asked = "";
  chooseSettings({ domain: DOMAIN, acme: false, imageFactory: "https://a.example" }, (question) => {
    asked += question;
    return "";
  });
  deepStrictEqual([...new Set(asked.match(/https:\S+/g))], ["https://a.example"]);
});

Deno.test("renderConfig() writes a valid configuration for each choice", () => {
  const plain = configOf({});
  ok(plain.auth.enabled && !plain.acme.enabled);
  strictEqual(plain.state.key.credential, "state-key");
  strictEqual(plain.etcdBackup.folder, "/var/lib/batuta/backups");
  ok(plain.kubernetesReleases.discover);
  strictEqual(plain.factoryUrls.base, "https://factory.talos.dev");
  const alt = configOf({ distribution: "alt" });
  strictEqual(alt.talosVersions[0]?.talos, "1.12.10");
  strictEqual(alt.images.kubernetesRegistry, "registry.altlinux.org/p11");
  const padded = chooseSettings({ domain: DOMAIN, imageFactory: " https://a.example " }, undefined);
  strictEqual(padded.factory, "https://a.example");
  const secure = configOf({ acmeEmail: "a@b.example" });
  ok(secure.acme.enabled && secure.machineApiAdvertisedUrl.scheme === "https");
  strictEqual(configOf({ domain: "2001:db8::1" }).api.advertisedUrl, "https://[2001:db8::1]:8443");
  strictEqual(configOf({ domain: "localhost" }).api.bindAddress.host, "127.0.0.1");
  strictEqual(configOf({}, "/a b: #c").state.key.file, "/a b: #c/state-key");
  throws(() => configOf({ domain: "10.0.0.1", acme: true }), /must have a DNS name/);
});

Deno.test("writeServerFiles() creates private files and never replaces a key", async () => {
  const home = await Deno.makeTempDir();
  try {
    const layout = layoutOf(`${home}/server`);
    const settings = chooseSettings({ domain: DOMAIN }, undefined);
    await rejects(writeServerFiles({ ...settings, factory: "x" }, layout), /baseUrl/);
    deepStrictEqual([...Deno.readDirSync(home)], []);
    await writeServerFiles(settings, layout);
    const { directory, data, backups, stateKey, recoveryKey, config } = layout;
    deepStrictEqual(
      [directory, data, backups, stateKey, recoveryKey].map((path) =>
        (Deno.statSync(path).mode ?? 0) & 0o777
      ),
      [0o700, 0o700, 0o700, 0o600, 0o600],
    );
    const read = (path: string): string => Deno.readTextFileSync(path);
    const [key, recovery, first] = [read(stateKey), read(recoveryKey), read(config)];
    const recipients = [await identityToRecipient(/AGE-\S+/.exec(recovery)?.[0] ?? "")];
    throws(() => requireNewServer(layout, false), /already exists/);
    requireNewServer(layout, true);
    await writeServerFiles({ ...settings, distribution: "alt" }, layout);
    deepStrictEqual([stateKey, recoveryKey, `${config}.bak`].map(read), [key, recovery, first]);
    notStrictEqual(read(config), first);
    Deno.removeSync(recoveryKey);
    await writeServerFiles(settings, layout);
    deepStrictEqual(parseConfig(read(config)).notices, []);
    deepStrictEqual(parseConfig(read(config)).etcdBackup.recoveryKeys, recipients);
    Deno.renameSync(stateKey, `${data}/state.sqlite`);
    throws(() => requireNewServer(layout, true), /restore the key first/);
  } finally {
    await Deno.remove(home, { recursive: true });
  }
});

Deno.test("writeServerFiles() lets no key of etcd backups open the server's backups", async () => {
  const layout = layoutOf(await Deno.makeTempDir());
  const settings = chooseSettings({ domain: DOMAIN }, undefined);
  const replace = async (oldConfig?: string) => {
    if (oldConfig !== undefined) Deno.writeTextFileSync(layout.config, oldConfig);
    const lines = await writeServerFiles(settings, layout);
    const { etcdBackup, serverBackup } = parseConfig(Deno.readTextFileSync(layout.config));
    return {
      etcd: etcdBackup.recoveryKeys,
      server: serverBackup.recoveryKeys,
      warns: lines.some((line) => line.includes("serverBackup.recoveryKeys")),
      keep: await findKeyToKeep(layout),
    };
  };
  try {
    const first = await replace();
    const [own = "", other] = [first.etcd[0], `age1${"q".repeat(58)}`];
    deepStrictEqual(first, { etcd: [own], server: [own], warns: false, keep: layout.recoveryKey });
    const etcd = `etcdBackup:\n  recoveryKeys: [${own}, ${other}]\n`;
    const server = (key: string) => `serverBackup:\r\n\r\n# a\r\n  recoveryKeys:\r\n  - ${key}\r\n`;
    const both = { etcd: [own, other], warns: false };
    deepStrictEqual(await replace(server(own) + etcd), { ...first, ...both });
    deepStrictEqual(await replace(etcd + server(other)), {
      ...both,
      server: [other],
      keep: undefined,
    });
    deepStrictEqual(await replace(etcd), {
      ...both,
      server: [],
      warns: true,
      keep: layout.stateKey,
    });
  } finally {
    await Deno.remove(layout.directory, { recursive: true });
  }
});

Deno.test("writeServerFiles() gives a server with a state no other join URL", async () => {
  const layout = layoutOf(await Deno.makeTempDir());
  const write = (flags: Flags) =>
    writeServerFiles(chooseSettings({ domain: DOMAIN, ...flags }, undefined), layout);
  try {
    await write({ domain: "other.example.org" });
    await write({});
    Deno.writeTextFileSync(`${layout.data}/state.sqlite`, "");
    await write({ distribution: "alt" });
    const config = Deno.readTextFileSync(layout.config);
    await rejects(
      write({ domain: "other.example.org" }),
      /not find the server at other\.example/,
    );
    strictEqual(Deno.readTextFileSync(layout.config), config);
    // A state that is restored here keeps its scheme.
    match(config, /^machineApiAdvertisedUrl: [\w.]+:8090$/m);
    Deno.writeTextFileSync(layout.config, config.replace(/(?<=^machineApi\w+: )/m, "grpc://"));
    await write({ acme: true });
    match(Deno.readTextFileSync(layout.config), /^machineApiAdvertisedUrl: grpc:\S+:8090$/m);
  } finally {
    await Deno.remove(layout.directory, { recursive: true });
  }
});

Deno.test("--reverse-proxy keeps the API on loopback, with accounts", () => {
  const { api, auth, kubernetesProxy, siderolink } = configOf({ reverseProxy: true });
  deepStrictEqual(
    [api.bindAddress.host, api.advertisedUrl, api.tls.enabled, auth.enabled],
    ["127.0.0.1", `https://${DOMAIN}`, false, true],
  );
  deepStrictEqual([kubernetesProxy.advertisedUrl, kubernetesProxy.externalTls], [
    `https://${DOMAIN}:6443`,
    true,
  ]);
  strictEqual(siderolink.bindAddress.host, "0.0.0.0");
  throws(() => configOf({ reverseProxy: true, acmeEmail: "a@b.example" }), /excludes the ACME/);
});

Deno.test("--recovery-key takes a valid public key, and creates no private one", async () => {
  const layout = layoutOf(await Deno.makeTempDir());
  const init = async (recoveryKey: string) =>
    await writeServerFiles(chooseSettings({ domain: DOMAIN, recoveryKey }, undefined), layout);
  try {
    const identity = await generateIdentity();
    const key = await identityToRecipient(identity);
    await rejects(init(identity), /^(?!.*SECRET).*must be a public key/i);
    await rejects(init(`age1${"q".repeat(58)}`), /not a valid age key/);
    await init(` ${key}\r\n`);
    const { etcdBackup, serverBackup } = parseConfig(Deno.readTextFileSync(layout.config));
    deepStrictEqual([etcdBackup.recoveryKeys, serverBackup.recoveryKeys], [[key], [key]]);
    throws(() => Deno.statSync(layout.recoveryKey), Deno.errors.NotFound);
  } finally {
    await Deno.remove(layout.directory, { recursive: true });
  }
});

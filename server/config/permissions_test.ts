// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual, throws } from "node:assert/strict";
import { resolve } from "node:path";
import { parseConfig } from "./parse_config.ts";
import { RUNTIME_VARIABLES, serverPermissionsOf } from "./permissions.ts";
import { parseAllowedHost } from "./permissions_section.ts";

function permissionsOf(document: object) {
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
    state: { key: { env: "KEY" } },
    ...document,
  }));
  return serverPermissionsOf(config, {
    credentialsDirectory: "/run/credentials/batuta",
    programFiles: [],
    realPathOf: (path) => path.replace("/linked/", "/real/"),
  });
}

Deno.test("a default server uses one directory and one variable, and runs nothing", () => {
  deepStrictEqual(permissionsOf({}), {
    read: ["/var/lib/batuta"],
    write: ["/var/lib/batuta"],
    env: ["KEY", ...RUNTIME_VARIABLES].sort(),
    run: [],
    net: true,
    sys: ["hostname", "statfs"],
    ffi: true,
  });
});

Deno.test("the tasks that start a server grant the system information that it reads", () => {
  const { tasks } = JSON.parse(Deno.readTextFileSync(new URL("../../deno.json", import.meta.url)));
  for (const name of ["serve", "lab"]) {
    const granted = /--allow-sys=(\S+)/.exec(tasks[name])?.[1]?.split(",");
    deepStrictEqual(granted, permissionsOf({}).sys, name);
  }
});

Deno.test("keys and certificates are readable, and only data directories are writable", () => {
  const { read, write, env } = permissionsOf({
    state: {
      sqlite: { path: "/linked/state.sqlite" },
      key: { credential: "state-key", previous: [{ file: "/etc/old-key" }, { env: "OLDER" }] },
    },
    api: { tls: { certificate: "tls/api.pem", key: "tls/api.key" } },
    kms: { enabled: true, recoveryKeyFiles: ["/etc/recovery"] },
    etcdBackup: { folder: "/srv/backups/" },
    registry: { enabled: true, directory: "/srv/images" },
    netboot: { cacheDirectory: "/srv/unused" },
  });
  deepStrictEqual(write, ["/linked", "/real", "/srv/backups", "/srv/images", "/var/lib/batuta"]);
  const files = ["/etc/old-key", "/etc/recovery", "/run/credentials/batuta/state-key"];
  for (const path of [...write, ...files, resolve("tls/api.pem"), resolve("tls/api.key")]) {
    ok(read.includes(path), path);
  }
  ok(env.includes("OLDER") && env.includes("CREDENTIALS_DIRECTORY") && !env.includes("PATH"));
});

Deno.test("only a child etcd needs a program, and only sockets of the C library need FFI", () => {
  const etcd = { child: { dataDirectory: "/d" } };
  const stateOf = (kind: string) => ({ state: { kind, etcd, key: { env: "KEY" } } });
  deepStrictEqual(permissionsOf(stateOf("etcd")).run, ["sh"]);
  deepStrictEqual(permissionsOf(stateOf("kv")).run, []);
  const wireguard = { enabled: false, advertisedEndpoint: "batuta.example.org:50180" };
  strictEqual(permissionsOf({ wireguard, ntp: { enabled: true } }).ffi, false);
  const permissions = { allowedHosts: [] };
  strictEqual(permissionsOf({ wireguard, permissions }).ffi, false);
  strictEqual(permissionsOf({ wireguard, permissions, ntp: { enabled: true } }).ffi, true);
});

Deno.test("allowedHosts adds to the hosts that other keys name", () => {
  const { net } = permissionsOf({
    state: { kind: "etcd", etcd: { endpoints: ["http://etcd.test:2379"] }, key: { env: "KEY" } },
    imageFactory: { baseUrl: "https://factory.test" },
    compression: { download: false },
    permissions: { allowedHosts: ["git.test:22"] },
  });
  ok(net !== true);
  deepStrictEqual(net.filter((host) => !/^(?:0\.0\.0\.0|127\.0\.0\.1|\[::\]):\d+$/.test(host)), [
    "etcd.test:2379",
    "factory.test:443",
    "ghcr.io:443",
    "git.test:22",
    "registry.k8s.io:443",
  ]);
});

Deno.test("allowedHosts is refused with a network interface", () => {
  const wireguard = { mode: "tun", advertisedEndpoint: "batuta.example.org:50180" };
  throws(
    () => permissionsOf({ wireguard, permissions: { allowedHosts: [] } }),
    /wireguard.mode.*must be "user" or "auto"/,
  );
});

Deno.test("parseAllowedHost() reads hosts, subnets and URLs", () => {
  for (
    const [text, expected] of Object.entries({
      " Git.Example.org. ": "git.example.org",
      "*.example.org:0443": "*.example.org:443",
      "https://hooks.example.org/services/a": "hooks.example.org:443",
      "10.0.0.0/8:9000": "10.0.0.0/8:9000",
      "fd00::1": "[fd00::1]",
      "[fd00::1]:25": "[fd00::1]:25",
    })
  ) deepStrictEqual(parseAllowedHost(text), { ok: expected });
  for (const text of ["", "*", "a b", "a,b", "a:99999", "fd00::/8", "10.0.0.0/33", "a/8", 5]) {
    const parsed = parseAllowedHost(text);
    match("rule" in parsed ? parsed.rule : "accepted", /^must be a host name/, String(text));
  }
});

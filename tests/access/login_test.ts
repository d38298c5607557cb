// SPDX-License-Identifier: AGPL-3.0-or-later

// Runs the real commands as processes, from an empty state to a logged-in CLI.

import { doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { PASSWORD, TestBrowser } from "../../access/sign_in/testing.ts";
import { ANN, batutaIn, CONFIRM_URL, makeHome, type Program } from "../support/sign_in_server.ts";
import { fullTest } from "../support/full_tier.ts";

const LINK = /https:\S+#link=\S+(?=\n)/;
const LOGIN = /login https:\S+ --fingerprint \w{64}/;

async function succeeds({ ended }: Program): Promise<string> {
  const { code, out, errors } = await ended;
  strictEqual(code, 0, errors);
  return out;
}

async function fails({ ended }: Program, pattern: RegExp): Promise<void> {
  const { code, errors } = await ended;
  match(errors, pattern);
  ok(code !== 0);
}

function writeConfig(home: string, port: string): Promise<void> {
  return Deno.writeTextFile(
    `${home}/batuta.yaml`,
    JSON.stringify({
      machineApiAdvertisedUrl: "grpc://127.0.0.1:8090",
      kubernetesReleases: { discover: false },
      wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:50180" },
      siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
      imageFactory: { baseUrl: "http://localhost:1" },
      compression: { download: false },
      state: { kind: "sqlite", sqlite: { path: `${home}/state.sqlite` }, key: { env: "KEY" } },
      machineStore: { path: `${home}/machines.sqlite` },
      api: { bindAddress: `127.0.0.1:${port}` },
      kubernetesProxy: { bindAddress: "127.0.0.1:0" },
      auth: { enabled: true },
    }),
  );
}

Deno.test("serve, ctl login and key admin grant access, across a restart and after a lock-out", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const batuta = batutaIn(cleanup, home);
  const config = ["--config", `${home}/batuta.yaml`];
  const serve = () => batutaIn(cleanup, home, { KEY: btoa("k".repeat(32)) })("serve", ...config);
  await writeConfig(home, "0");
  const first = serve();
  const link = await first.prints(LINK);
  const { origin: url, port } = new URL(link);
  const site = { url, caPem: await Deno.readTextFile(`${home}/api/ca.pem`) };
  using ann = new TestBrowser(site);
  await ann.useLink(link, ANN);

  await fails(batuta("ctl", "login", url), /self-signed CA, run the "ctl login --fingerprint"/);
  await fails(
    batuta("ctl", "login", url, "--fingerprint", "0".repeat(64)),
    /different fingerprint/,
  );
  const login = batuta("ctl", ...(await first.prints(LOGIN)).split(" "));
  const confirmUrl = await login.prints(CONFIRM_URL);
  match((await ann.view(confirmUrl)).question?.facts[0]?.[1] ?? "", /^batuta ctl \S+ on \S+$/);
  await ann.answer(confirmUrl);
  match(await succeeds(login), /logged in to .* as ann@example.org/);
  strictEqual(((await Deno.stat(`${home}/batuta/logins.json`)).mode ?? 0) & 0o777, 0o600);
  // Each command would load the OpenPGP library for such a key.
  doesNotMatch(await Deno.readTextFile(`${home}/batuta/logins.json`), /PGP PRIVATE KEY/);
  const { errors: log } = await first.stop();
  for (const secret of [link.slice(-43), PASSWORD]) ok(!log.includes(secret));

  await writeConfig(home, port);
  const second = serve();
  await second.prints(LOGIN);
  match(await succeeds(batuta("ctl", "list", "identities")), /ann@example.org/);
  strictEqual((await ann.view()).person?.role, "Admin");

  const rescue = (await succeeds(batuta("key", "admin", ...config, "--email", "Ann@Example.org")))
    .trim();
  using again = new TestBrowser(site);
  await rejects(again.useLink(rescue, "bob@example.org"), /link is for "ann@example.org"/);
  await again.useLink(rescue, ANN, "another long password");
  await rejects(again.useLink(rescue, ANN), /was already used/);
  strictEqual((await ann.view()).person, undefined);
  await fails(batuta("ctl", "list", "identities"), /Not logged in; run "batuta ctl login https/);

  // The CLI remembers the server and its CA.
  const reader = batuta("ctl", "login", "--role", "reader");
  await again.answer(await reader.prints(CONFIRM_URL));
  await succeeds(reader);
  await fails(batuta("ctl", "list", "identities"), /Admin/);
  const kept = await Deno.readTextFile(`${home}/batuta/logins.json`);
  await succeeds(batuta("ctl", "logout"));
  await Deno.writeTextFile(`${home}/batuta/logins.json`, kept);
  await fails(batuta("ctl", "list", "machines"), /Not logged in/);
  doesNotMatch((await second.stop()).out, LINK);
});

fullTest("lab --auth runs its cluster behind TLS and accounts", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const batuta = batutaIn(cleanup, home);
  const place = ["--api-bind", "127.0.0.1:0", "--state", home, "--no-download"];
  const lab = batuta("lab", "--auth", "--no-kubernetes", "--machines", "1", ...place);
  const link = await lab.prints(LINK);
  const site = { url: new URL(link).origin, caPem: await Deno.readTextFile(`${home}/api/ca.pem`) };
  using ann = new TestBrowser(site);
  await ann.useLink(link, ANN);
  const login = batuta("ctl", ...(await lab.prints(LOGIN)).split(" "));
  await ann.answer(await login.prints(CONFIRM_URL));
  await succeeds(login);
  await lab.prints(/cluster "lab" is running/);
  match(await succeeds(batuta("ctl", "list", "clusters")), /\blab\b/);

  // A service account, without a user login, invites the next user.
  const made = await succeeds(batuta("ctl", "serviceaccount", "create", "ci", "--role", "Admin"));
  const printed = {
    OMNI_SERVICE_ACCOUNT_KEY: /ACCOUNT_KEY=(\S+)/.exec(made)?.[1] ?? "",
    OMNI_ENDPOINT: /OMNI_ENDPOINT=(\S+)/.exec(made)?.[1] ?? "",
  };
  // The printed variables are enough, and Batuta's own variables override them.
  const plain = batutaIn(cleanup, `${home}/none`, printed);
  await succeeds(plain("ctl", "user", "create", "bob@example.org", "--role", "Reader"));
  const program = batutaIn(cleanup, `${home}/none`, {
    ...printed,
    OMNI_ENDPOINT: "not a URL",
    BATUTA_ENDPOINT: site.url,
    BATUTA_CA: `${home}/api/ca.pem`,
  });
  using bob = new TestBrowser(site);
  const invitation = program("ctl", "user", "link", "bob@example.org");
  await bob.useLink(await invitation.prints(LINK), "bob@example.org");
  await invitation.prints(/batuta ctl login https:\S+ --fingerprint \w{64}/);
  strictEqual((await bob.view()).person?.role, "Reader");
});

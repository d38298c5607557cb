// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Unmodified omnictl and talosctl log in through the sign-in page, over TLS.

import { match, ok, strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import {
  ANN,
  batutaIn,
  CONFIRM_URL,
  makeHome,
  startProgram,
  startWithTls,
} from "../support/sign_in_server.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";

Deno.test({
  name: "omnictl logs in, keeps its key, and asks again once that is revoked",
  ignore: !hasProgram("go", "version"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const server = await startWithTls(cleanup);
    const { home, url } = server;
    await buildGo("omnictl", `${home}/omnictl`);
    const contexts = { test: { url, auth: { siderov1: { identity: "Ann@example.org" } } } };
    await Deno.writeTextFile(`${home}/config`, JSON.stringify({ context: "test", contexts }));
    const env = { HOME: home, OMNICONFIG: `${home}/config`, SSL_CERT_FILE: `${home}/api/ca.pem` };
    const omnictl = () => startProgram(cleanup, [`${home}/omnictl`, "get", "identities"], env);
    using ann = new TestBrowser(server);
    await ann.useLink(server.link, ANN);

    const first = omnictl();
    const question = await first.prints(CONFIRM_URL);
    match(String((await ann.view(question)).question?.facts[0]), /omnictl.*\(\w+\/\w+\)/);
    await ann.answer(question);
    strictEqual((await first.ended).code, 0);
    match(await omnictl().prints(/Identity +ann@example.org|confirm=/), /Identity/);

    await ann.call("sign-out-everywhere");
    await ann.signIn(ANN);
    const again = omnictl();
    await ann.answer(await again.prints(CONFIRM_URL), "decline");
    await again.prints(/declined on the sign-in page/);
    ok((await again.ended).code !== 0);
  },
});

Deno.test({
  name: "talosctl logs in and reaches a machine",
  ignore: !hasProgram("talosctl", "version", "--client"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    const env = { TALOSCONFIG: `${home}/talosconfig` };
    const batuta = batutaIn(cleanup, home, env);
    const place = ["--api-bind", "127.0.0.1:0", "--state", home, "--no-download"];
    const lab = batuta("lab", "--auth", "--no-kubernetes", "--machines", "1", ...place);
    const link = await lab.prints(/https:\S+#link=\S{43}/);
    const [url, ca] = [new URL(link).origin, `${home}/api/ca.pem`];
    using ann = new TestBrowser({ url, caPem: await Deno.readTextFile(ca) });
    await ann.useLink(link, ANN);
    const login = batuta("ctl", "login", url, "--ca", ca);
    await ann.answer(await login.prints(CONFIRM_URL));
    await Promise.all([login.ended, lab.prints(/cluster "lab" is running/)]);
    const written = await batuta("ctl", "talosconfig", "lab").ended;
    strictEqual(written.code, 0, written.errors);
    const node = await batuta("ctl", "list", "machines").prints(/\w{8}-[\w-]{27}/);

    const talosctl = startProgram(cleanup, ["talosctl", "-n", node, "version"], {
      ...env,
      HOME: home,
    });
    await ann.answer(await talosctl.prints(CONFIRM_URL));
    const { code, out, errors } = await talosctl.ended;
    strictEqual(code, 0, errors);
    match(out, /Server:.*v1\.15\.0/s);
  },
});

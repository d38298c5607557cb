// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests which gRPC-web requests the server accepts, by cookie, origin and host name.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { create, toBinary } from "@bufbuild/protobuf";
import { changePerson, findPerson } from "../../access/sign_in/people.ts";
import { CreateLinkRequestSchema } from "../../proto/gen/batuta/sign_in_pb.ts";
import { GetRequestSchema, WatchRequestSchema } from "../../proto/gen/cosi/resource_pb.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { CURRENT_USER_ID, CurrentUser } from "../../resources/auth/current_user.ts";
import { framed, readWebReply, WEB } from "../../lib/rpc/grpc/testing_web.ts";
import { startSecured } from "../support/secured_server.ts";
import { cookieOf } from "./harness.ts";

const FRIEND = "https://headlamp.test";
const OTHER_ORIGIN = "https://other.test";
const ME = refOf(CurrentUser, CURRENT_USER_ID);
const GET = "/cosi.resource.State/Get";
const WHO = framed(toBinary(GetRequestSchema, create(GetRequestSchema, ME)));
const api = {
  bindAddress: "127.0.0.1:0",
  tls: { enabled: false },
  browserOrigins: ["https://Headlamp.test:443/"],
};

Deno.test("with accounts", async (t) => {
  await using server = await startSecured({ api });
  const { url, state } = server;
  for (const http2 of [false, true]) {
    using client = Deno.createHttpClient({ http1: !http2, http2 });
    const post = (headers: object, path = GET, body = WHO) =>
      fetch(url + path, { client, method: "POST", body, headers: { ...WEB, ...headers } });
    const call = async (...args: Parameters<typeof post>) =>
      await readWebReply(await post(...args));
    const step = (name: string, fn: () => Promise<void>) =>
      t.step(`HTTP/${http2 ? 2 : 1}: ${name}`, fn);
    const cookie = await cookieOf(server, "ann@example.org", "Reader");

    await step("a cookie authenticates its user only from the server's own page", async () => {
      match(String((await call({ cookie, origin: url })).messages), /ann@example.org/);
      strictEqual(
        (await call({ cookie }, "/management.ManagementService/ListUsers", framed())).code,
        7,
      );
      for (
        const [headers, code] of [
          [{ cookie: `a=b; ${cookie}` }, 0],
          [{ origin: url }, 16],
          [{ cookie: `${cookie}x` }, 16],
          [{ cookie, origin: FRIEND }, 16],
          [{ cookie, "x-sidero-signature": "x" }, 16],
          [{ cookie, origin: OTHER_ORIGIN }, 7],
          [{ cookie, origin: "null" }, 7],
          [{ cookie, origin: "http://127.0.0.1:1" }, 7],
        ] as const
      ) strictEqual((await call(headers)).code, code, JSON.stringify(headers));
      for (
        const type of [
          "text/plain",
          "text/plain; application/grpc-web",
          "multipart/form-data",
          "application/grpc",
        ]
      ) {
        const reply = await post({ cookie, "content-type": type });
        strictEqual((await reply.text()).includes("ann@"), false, type);
      }
    });

    await step(
      "CORS allows only the configured origins, and never with cookies",
      async () => {
        for (const origin of [FRIEND, OTHER_ORIGIN, "null"]) {
          const asked = await fetch(url + GET, { client, method: "OPTIONS", headers: { origin } });
          for (const reply of [asked, await post({ origin })]) {
            await reply.arrayBuffer();
            deepStrictEqual(
              ["origin", "credentials"].map((name) =>
                reply.headers.get(`access-control-allow-${name}`)
              ),
              [origin === FRIEND ? origin : null, null],
            );
          }
        }
      },
    );

    await step("signing out ends the streams of that browser and of no other", async () => {
      const watch = framed(toBinary(WatchRequestSchema, create(WatchRequestSchema, ME)));
      const other = await cookieOf(server, "ann@example.org", "Reader");
      const stays = await post({ cookie: other }, "/cosi.resource.State/Watch", watch);
      const ends = await post({ cookie }, "/cosi.resource.State/Watch", watch);
      const json = { cookie, origin: url, "content-type": "application/json" };
      await (await post(json, "/auth/api/sign-out", Buffer.from("{}"))).text();
      match((await readWebReply(ends)).trailers, /status: 16\s.*session has ended/s);
      deepStrictEqual([(await call({ cookie })).code, (await call({ cookie: other })).code], [
        16,
        0,
      ]);
      await stays.body?.cancel();
    });

    await step(
      "creating a link needs a recent sign-in, and sessions last eight hours",
      async () => {
        const admin = { cookie: await cookieOf(server, "bob@example.org", "Admin") };
        const asked = create(CreateLinkRequestSchema, { identity: "ann@example.org" });
        const codes = [];
        for (const minutes of [0, 11, 480]) {
          const account = findPerson(state, "bob@example.org")?.account;
          if (account) {
            await changePerson(
              state,
              account,
              ({ sessions }) => sessions.forEach((each) => each.createdMs -= minutes * 60_000),
            );
          }
          codes.push(
            (await call(
              admin,
              "/batuta.SignInService/CreateLink",
              framed(toBinary(CreateLinkRequestSchema, asked)),
            )).code,
          );
        }
        deepStrictEqual(codes, [0, 7, 16]);
      },
    );
  }
});

Deno.test("without accounts, only the server's own and configured origins may call", async () => {
  await using server = await startSecured({ api, auth: { enabled: false } });
  using client = Deno.createHttpClient({ allowHost: true });
  const port = server.apiPort;
  for (
    const [host, origin, code] of [
      [`127.0.0.1:${port}`, server.url, 0],
      [`localhost:${port}`, `http://localhost:${port}`, 0],
      ["[::1]:9", "http://[::1]:9", 0],
      [`127.0.0.1:${port}`, FRIEND, 0],
      [`127.0.0.1:${port}`, OTHER_ORIGIN, 7],
      [`127.0.0.1:${port}`, "null", 7],
      [`localhost:${port}`, "http://localhost:3000", 7],
      [`rebound.test:${port}`, `http://rebound.test:${port}`, 7],
      ["127.0.0.1.rebound.test", "http://127.0.0.1.rebound.test", 7],
    ] as const
  ) {
    const reply = await fetch(server.url + GET, {
      client,
      method: "POST",
      body: WHO,
      headers: { ...WEB, host, origin },
    });
    strictEqual((await readWebReply(reply)).code, code, `${origin} at ${host}`);
  }
});

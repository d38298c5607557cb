// SPDX-License-Identifier: AGPL-3.0-or-later

// Keys and signatures that the signing module of the public clients makes.

import { equal, rejects } from "node:assert/strict";
import { storeKey } from "../../access/accounts/keys.ts";
import { createAccount } from "../../access/accounts/users.ts";
import { authenticate } from "../../access/permissions/principal.ts";
import { readPgpKey, readPlainKey } from "../../access/signature/public_key.ts";
import { claimOfCall, claimOfRequest } from "../../access/signature/signed_call.ts";
import { decodeServiceKey, openSigner } from "../../access/signature/signer.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { identityOf, kindOf } from "../../resources/auth/names.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { askClient, clientTest } from "../support/ask_client.ts";

const HOUR_MS = 3_600_000;
const TEN_YEARS = 87_600;
const USER = { name: "omnictl", identity: "user@example.com", hours: 4, isPlain: false };
const BROWSER = { ...USER, isPlain: true };
const SERVICES = ["deploy", "infra-provider:rack-1"].map((name) => ({
  name,
  identity: identityOf(name),
  hours: TEN_YEARS,
  isPlain: false,
}));
const GET = "/cosi.resource.State/Get";
const SIGNATURE = "x-sidero-signature";
const TIMESTAMP = "x-sidero-timestamp";

type Headers = Record<string, string[]>;

/** A key that the client generated, and the headers of the request that it signed. */
interface Made {
  readonly id: string;
  readonly text: string;
  readonly createdMs: number;
  readonly serviceKey: string;
  readonly fitsUser: boolean;
  readonly fitsService: boolean;
  readonly headers: Headers;
}

/** A state that has this one key, with its account. */
async function stateWith(
  { identity, isPlain }: typeof USER,
  { id, text }: Made,
): Promise<StateCore> {
  const nowMs = Date.now();
  const rules = { nowMs, maxLifetimeMs: Infinity };
  const key = isPlain
    ? readPlainKey({ pem: text, notBeforeMs: nowMs, notAfterMs: nowMs + HOUR_MS }, rules)
    : await readPgpKey(text, rules);
  equal(key.id, id);
  const state = createState({ store: openMemoryStore() }, []);
  await createAccount(state, {
    identity,
    role: kindOf(identity) === "provider" ? "InfraProvider" : "None",
  });
  await storeKey(state, key, { identity });
  return state;
}

async function verdictOf(attempt: () => unknown): Promise<unknown> {
  try {
    await attempt();
    return "ok";
  } catch (error) {
    return codeOf(error) ?? error;
  }
}

function judgeCall(
  state: StateCore,
  headers: Headers,
  { path = GET, nowMs = Date.now() } = {},
): Promise<unknown> {
  const call = { path, metadata: Metadata.from(headers) };
  return verdictOf(() => authenticate(state, claimOfCall(call, nowMs), nowMs));
}

clientTest("authenticate() accepts the calls that the client signs", async () => {
  const talos = { runtime: ["Talos"], context: ["east"] };
  for (const key of [USER, BROWSER, ...SERVICES]) {
    for (
      const [path, headers] of [
        [GET, {}],
        [GET, { fieldselectors: ["metadata.name=web"] }],
        ["/machine.MachineService/Logs", { ...talos, nodes: ["192.0.2.1", "192.0.2.2"] }],
        ["/machine.MachineService/Logs", { ...talos, node: ["192.0.2.1"] }],
      ] as const
    ) {
      const made = await askClient<Made>({ call: { key, path, headers } });
      equal(
        await judgeCall(await stateWith(key, made), made.headers, { path }),
        "ok",
        JSON.stringify([key, headers]),
      );
    }
  }
});

clientTest("authenticate() refuses a call that was changed after signing", async () => {
  const made = await askClient<Made>({
    call: { key: USER, path: GET, headers: { context: ["east"] } },
  });
  const { headers } = made;
  const state = await stateWith(USER, made);
  const signed = (from: string | RegExp, to: string): Headers => ({
    ...headers,
    [SIGNATURE]: [String(headers[SIGNATURE]).replace(from, to)],
  });
  equal(await judgeCall(state, { ...headers, "not-signed": ["a"] }), "ok");
  for (
    const [name, changed] of Object.entries({
      "another context": { ...headers, context: ["west"] },
      "one more header": { ...headers, cluster: ["west"] },
      "another time": { ...headers, [TIMESTAMP]: [String(Number(headers[TIMESTAMP]) + 1)] },
      "another version": signed("siderov1", "siderov2"),
      "another identity": signed("user@", "other@"),
      "half a signature": signed(/ \S+ \S+$/, ""),
      "no base64": signed(/$/, "!"),
    })
  ) equal(await judgeCall(state, changed), "unauthenticated", name);
  for (const name of ["context", SIGNATURE, TIMESTAMP, "x-sidero-payload"]) {
    const { [name]: _gone, ...rest } = headers;
    equal(await judgeCall(state, rest), "unauthenticated", `without ${name}`);
  }
  equal(
    await judgeCall(state, headers, { path: "/cosi.resource.State/Destroy" }),
    "unauthenticated",
  );
  equal(await judgeCall(state, headers, { nowMs: Date.now() + 6 * 60_000 }), "unauthenticated");

  const other = await askClient<Made>({ call: { key: USER, path: GET } });
  const otherState = await stateWith(USER, other);
  equal(await judgeCall(otherState, { ...other.headers, context: ["east"] }), "unauthenticated");
  equal(await judgeCall(otherState, headers), "unauthenticated");
  const claim = claimOfCall(
    { path: GET, metadata: Metadata.from(signed(made.id, other.id)) },
    Date.now(),
  );
  await rejects(async () => await authenticate(otherState, claim, Date.now()), {
    code: "unauthenticated",
  });
});

clientTest("authenticate() accepts a request only as the client signed it", async () => {
  for (const key of [USER, BROWSER]) {
    for (const [method, body] of [["GET", ""], ["POST", `{"a":1}`]] as const) {
      const sent = { method, path: "/image/a.iso?b=1", body };
      const made = await askClient<Made>({ request: { key, ...sent } });
      const state = await stateWith(key, made);
      const judge = (text: Record<keyof typeof sent, string>): Promise<unknown> => {
        const request = {
          ...text,
          metadata: Metadata.from(made.headers),
          body: new TextEncoder().encode(text.body),
        };
        return verdictOf(() =>
          authenticate(state, claimOfRequest(request, Date.now()), Date.now())
        );
      };
      equal(await judge(sent), "ok", method);
      for (
        const change of [
          { path: "/image/b.iso?b=1" },
          { path: "/image/a.iso?b=2" },
          { body: "{}" },
          { method: "PUT" },
        ]
      ) {
        equal(await judge({ ...sent, ...change }), "unauthenticated", JSON.stringify(change));
      }
    }
  }
});

clientTest("readPgpKey() accepts the same keys as the client's rules", async () => {
  for (
    const key of [...[0, 4, 8, 9, TEN_YEARS].map((hours) => ({ ...USER, hours })), ...SERVICES]
  ) {
    const { text, createdMs, fitsUser, fitsService } = await askClient<Made>({ key });
    for (
      const [hours, needsEmail, fits] of [[8, true, fitsUser], [
        TEN_YEARS,
        false,
        fitsService,
      ]] as const
    ) {
      const rules = { nowMs: createdMs, maxLifetimeMs: hours * HOUR_MS, needsEmail };
      equal(
        await readPgpKey(text, rules).then(({ expiresMs }) => expiresMs, codeOf),
        fits ? createdMs + key.hours * HOUR_MS : "invalidArgument",
        `${key.identity} for ${key.hours} of ${hours} hours`,
      );
    }
  }
});

clientTest("openSigner() signs with the client's service keys", async () => {
  for (const key of SERVICES) {
    const made = await askClient<Made>({ key });
    const nowMs = Date.now();
    const decoded = decodeServiceKey(`${made.serviceKey}\r\n`);
    equal(decoded?.name, key.name);
    const { sign } = await openSigner(key.name, decoded?.privateKey ?? "", { nowMs: () => nowMs });
    const claim = claimOfCall({ path: GET, metadata: await sign(GET, new Metadata()) }, nowMs);
    equal((await authenticate(await stateWith(key, made), claim, nowMs)).keyId, made.id);
  }
});

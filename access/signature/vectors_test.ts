// SPDX-License-Identifier: AGPL-3.0-or-later

// What the signing module of the public clients has recorded.

import { deepEqual, equal, ok } from "node:assert/strict";
import { existsSync } from "node:fs";
import { codeOf } from "../../base/errors.ts";
import { createState, type StateCore } from "../../cosi/state/core.ts";
import { openMemoryStore } from "../../cosi/store/memory.ts";
import { identityOf, kindOf, nameOf } from "../../resources/auth/names.ts";
import { higherRole, lowerRole, ROLES, satisfies } from "../../resources/auth/roles.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import { storeKey } from "../accounts/keys.ts";
import { createAccount } from "../accounts/users.ts";
import { authenticate } from "../rights/principal.ts";
import { type CheckedKey, readPgpKey, readPlainKey } from "./public_key.ts";
import { claimOfCall, claimOfRequest } from "./signed_call.ts";
import { decodeServiceKey, openSigner } from "./signer.ts";

const FOLDER = new URL("../../../shared/data/auth/", import.meta.url);
const ignore = !existsSync(FOLDER);
const note = ignore ? " (skipped: needs ../shared)" : "";

function read(name: string) {
  return JSON.parse(Deno.readTextFileSync(new URL(`${name}.json`, FOLDER)));
}

function pgpKey(name: string) {
  return read("keys").pgp.find((key: { name: string }) => key.name === name);
}

/** A state that has this one key, with its account. */
async function stateWith(name: string, nowMs: number): Promise<StateCore> {
  const rules = { nowMs, maxLifetimeMs: Infinity };
  const [plain] = read("keys").plain;
  const key: CheckedKey = name === plain.name
    ? readPlainKey({ pem: plain.public_pem, notBeforeMs: nowMs, notAfterMs: nowMs + 1000 }, rules)
    : await readPgpKey(pgpKey(name).public_armored, rules);
  equal(key.id, pgpKey(name)?.fingerprint ?? plain.id);
  const identity = /<(.*)>/.exec(key.userId)?.[1] ?? "user@example.com";
  const state = createState({ store: openMemoryStore() }, []);
  await createAccount(state, {
    identity,
    role: kindOf(identity) === "provider" ? "InfraProvider" : "None",
  });
  await storeKey(state, key, { identity });
  return state;
}

function verdictOf(attempt: () => unknown): unknown {
  try {
    // The keys of the stock clients never take the slow way.
    return attempt() instanceof Promise ? "a promise" : "ok";
  } catch (error) {
    return codeOf(error) ?? error;
  }
}

Deno.test(`authenticate() judges the recorded calls${note}`, { ignore }, async () => {
  const { at, cases } = read("grpc");
  // Here the recorded verifier is wrong.
  const mended = new Map([["field selectors", true], ["identity in the header exchanged", false]]);
  ok(cases.length > 20);
  for (const { name, key, method, metadata, valid } of cases) {
    const state = await stateWith(key, at * 1000);
    const call = { path: method, metadata: Metadata.from(metadata) };
    const verdict = verdictOf(() => authenticate(state, claimOfCall(call, at * 1000), at * 1000));
    equal(verdict, mended.get(name) ?? valid ? "ok" : "unauthenticated", name);
  }
});

Deno.test(`authenticate() judges the recorded requests${note}`, { ignore }, async () => {
  const { at, cases } = read("http");
  for (const { name, key, method, request_uri: path, headers, body_base64: body, valid } of cases) {
    const state = await stateWith(key, at * 1000);
    const request = {
      method,
      path,
      metadata: Metadata.from(headers),
      body: Uint8Array.fromBase64(body),
    };
    const verdict = verdictOf(() =>
      authenticate(state, claimOfRequest(request, at * 1000), at * 1000)
    );
    equal(verdict, valid ? "ok" : "unauthenticated", name);
  }
});

Deno.test(`readPgpKey() judges the recorded keys${note}`, { ignore }, async () => {
  const { at, cases } = read("key_validation");
  for (const { key, rules, valid } of cases) {
    const { public_armored: armored, created, lifetime_seconds: lifetime } = pgpKey(key);
    const verdict = await readPgpKey(armored, {
      nowMs: at * 1000,
      maxLifetimeMs: parseInt(rules.max_lifetime) * 3_600_000,
      needsEmail: rules.user_id_must_be_email,
    }).then(({ expiresMs }) => expiresMs / 1000, codeOf);
    equal(verdict, valid ? created + lifetime : "invalidArgument", `${key} as ${rules.name}`);
  }
});

Deno.test(`openSigner() signs with the recorded service keys${note}`, { ignore }, async () => {
  const nowMs = read("grpc").at * 1000;
  for (const { encoded, fingerprint, key, name } of read("service_accounts")) {
    const decoded = decodeServiceKey(`${encoded}\r\n`);
    equal(decoded?.name, name);
    const { sign } = await openSigner(name, decoded?.privateKey ?? "", { nowMs: () => nowMs });
    const claim = claimOfCall({ path: "/a/b", metadata: sign("/a/b", new Metadata()) }, nowMs);
    equal((await authenticate(await stateWith(key, nowMs), claim, nowMs)).keyId, fingerprint);
  }
});

Deno.test(`roles and names are as recorded${note}`, { ignore }, () => {
  const recorded = read("roles");
  deepEqual(ROLES, recorded.order);
  for (const a of ROLES) {
    for (const b of ROLES) {
      equal(higherRole(a, b), recorded.max[a][b]);
      equal(lowerRole(a, b), recorded.min[a][b]);
      // Nothing but the audit log asks for Auditor.
      equal(
        satisfies(a, b),
        b === "Auditor" ? recorded.reads_audit_log.includes(a) : recorded.satisfies[a].includes(b),
      );
    }
  }
  for (const { identity, name, infra_provider: isProvider } of recorded.service_account_names) {
    deepEqual([identityOf(name), nameOf(identity), kindOf(identity) === "provider"], [
      identity,
      name,
      isProvider,
    ]);
  }
});

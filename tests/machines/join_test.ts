// SPDX-License-Identifier: AGPL-3.0-or-later

// Compares join tokens and join configurations with those that the public Omni client generates.

import { deepEqual, equal, ok, throws } from "node:assert/strict";
import { type JoinOptions, makeJoinConfig } from "../../talos/config/join_config.ts";
import {
  encodeJoinToken,
  isJoinTokenValid,
  parseJoinToken,
} from "../../talos/config/join_token.ts";
import { askClient, clientTest } from "../support/ask_client.ts";

type Answer = Readonly<Record<string, unknown>>;

const secret = "made-for-this-test";
const candidates = [secret, "", "another", `v9:${secret}`];

function assertReads(text: string, answer: Answer): void {
  const token = parseJoinToken(text);
  equal(text, answer.text);
  equal(token.version, answer.version, text);
  deepEqual(token.extraData, answer.extraData ?? {}, text);
  deepEqual(candidates.filter((each) => isJoinTokenValid(token, each)), answer.validFor, text);
}

clientTest("join tokens are written and read as the client does", async () => {
  const provider = { "omni.sidero.dev/infra-provider-id": "rack-1" };
  for (const version of ["1", "2"] as const) {
    for (
      const extraData of [provider, { "omni.sidero.dev/machine-request": "a", ...provider }, {
        ...provider,
        text: "<ä&\u2028>",
      }]
    ) {
      const token = { secret, version, extraData };
      assertReads(encodeJoinToken(token), await askClient({ token: { ...token, candidates } }));
    }
  }
  for (const text of [secret, `v9:${secret}`]) {
    assertReads(text, await askClient({ token: { text, candidates } }));
  }
  for (
    const text of [
      "v1:!!!",
      `v1:${btoa("plain words")}`,
      `v1:${btoa(`{"extra_data":{}}`).replace("=", "")}`,
    ]
  ) {
    ok((await askClient<Answer>({ token: { text } })).error, text);
    throws(() => parseJoinToken(text), { code: "invalidArgument" }, text);
  }
});

clientTest("makeJoinConfig() gives the client's arguments, documents and errors", async () => {
  const ports = { eventSinkPort: 8091, logServerPort: 8092 };
  const usual = { ...ports, apiUrl: "https://batuta.example.org:8090", joinToken: secret };
  const accepted: JoinOptions[] = [
    usual,
    { ...usual, apiUrl: "https://batuta.example.org" },
    { ...usual, useGrpcTunnel: true },
    { ...usual, infraProvider: "rack-1" },
    { ...usual, infraProvider: "rack-1", tokenVersion: "1" },
    { ...usual, joinToken: "1 + 2/3 = x&y" },
    { ...usual, eventSinkPort: 1, logServerPort: 65_535 },
    ports,
  ];
  for (const join of accepted) deepEqual(makeJoinConfig(join), await askClient({ join }));
  for (const join of [{ ...usual, eventSinkPort: 0 }, { ...usual, apiUrl: "https://[fd00::1" }]) {
    const { error } = await askClient<Answer>({ join });
    throws(() => makeJoinConfig(join), { message: error });
  }
});

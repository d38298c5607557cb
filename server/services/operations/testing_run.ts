// SPDX-License-Identifier: AGPL-3.0-or-later

/** A state with change sets and operations, without controllers, for tests. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { ok } from "node:assert/strict";
import { enrol } from "../../../access/accounts/testing.ts";
import { systemClock as clock } from "../../../lib/base/clock.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import {
  type ApplyChangesReply,
  RunRequestSchema,
} from "../../../proto/gen/batuta/change_set_pb.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { createAuthorizer } from "../../api/authorizer.ts";
import { createDecompressor } from "../../api/compression/dictionary.ts";
import { createPolicy } from "../../api/policy.ts";
import { grant } from "../../api/testing_auth_server.ts";
import { createChangeSets } from "../../changes/change_sets.ts";
import { ChangeHistory } from "../../changes/history/change_history.ts";
import { withRecording } from "../../changes/history/recording.ts";
import type { ConfigSources } from "../../view/preview/configs.ts";
import { createRunner } from "./run.ts";

const KUBERNETES = ["1.34.1", "1.35.2", "1.35.10", "1.35.11-rc.1"];

/** The first refusal of a reply; empty if the changes were written. */
export function refusalOf({ plan, failure }: ApplyChangesReply): string {
  return (plan?.preview?.problems[0] ?? failure)?.text ?? "";
}

/** The accounts are "admin", "reader", and "other", who is an Operator of another cluster. */
export async function startOperations() {
  const commits: number[] = [];
  const state = await openState({
    store: {
      ...openMemoryStore(),
      immediate: false,
      commit: ({ changes }) => Promise.resolve(void commits.push(changes.length)),
    },
  });
  for (const version of ["1.12.9", "1.13.2", "1.13.10"]) {
    const spec = { version, compatibleKubernetesVersions: KUBERNETES };
    await putResource(state, OfferedTalosVersion, { id: version, spec });
  }
  for (
    const [name, role] of [["admin", "Admin"], ["reader", "Reader"], ["other", "None"]] as const
  ) {
    await enrol(state, `${name}@example.org`, role);
  }
  await grant(state, ["other@example.org", "Operator", "other"]);
  const authorizer = createAuthorizer(CATALOGUE, { mode: "accounts" });
  await authorizer.run(state, AbortSignal.abort());
  const parts = { authorizer, state, types: CATALOGUE, decompressor: createDecompressor(), clock };
  const book = new ChangeHistory(state, clock, 60_000);
  const policy = withRecording(createPolicy(parts), { ...parts, book });
  const changeSets = createChangeSets({
    ...parts,
    policy,
    talos: {} as TalosApi,
    installImages: {} as ConfigSources["installImages"],
    patchText: ({ spec }) => spec.data,
  });
  const preCheckProblems: string[] = [];
  const run = createRunner({
    ...parts,
    changeSets,
    book,
    preCheck: () => Promise.resolve(preCheckProblems),
  });
  const as = (name: string) => {
    const principal = authorizer.findPrincipal(`${name}@example.org`);
    ok(principal);
    return { caller: authorizer.callerFor(principal, "a test"), signal: AbortSignal.any([]) };
  };
  return {
    state,
    book,
    /** The number of resources in each commit. */
    commits,
    policy,
    changeSets,
    admin: as("admin"),
    preCheckProblems,
    apply: async (...changes: Change[]) => refusalOf(await changeSets.apply(changes, as("admin"))),
    run: async (request: MessageInitShape<typeof RunRequestSchema>, name = "admin") =>
      await run(create(RunRequestSchema, request), as(name)),
    [Symbol.asyncDispose]: () => state.close(),
  };
}

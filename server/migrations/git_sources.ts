// SPDX-License-Identifier: AGPL-3.0-or-later

/** Release 0.2.0 stored credentials inside each git source, and statuses without an owner. @module */

import { create, fromBinary } from "@bufbuild/protobuf";
import { draftOf, listResources } from "../../lib/cosi/typed.ts";
import { StoredAccountSchema } from "../../proto/gen/batuta/account_pb.ts";
import { GitSourceSpecSchema } from "../../proto/gen/batuta/git_source_pb.ts";
import { GIT_SOURCE_CONTROLLER, GitSource } from "../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { putCredential } from "../changes/credentials.ts";
import { splitCredentials } from "../changes/inline_git_source.ts";
import { type Migration, rewrite } from "./migration.ts";

/** Moves the credentials into secrets, and hands the statuses to the controller. */
export const gitSources: Migration = {
  name: "git sources",
  async run(state) {
    for (const { metadata, spec } of listResources(state, GitSourceStatus)) {
      if (metadata.owner !== "") continue;
      const inventory = spec.inventory.map((each) => ({ ...each, commit: spec.appliedCommit }));
      const draft = draftOf(GitSourceStatus, metadata, { spec: { ...spec, inventory } });
      await state.update(draft, { newOwner: GIT_SOURCE_CONTROLLER });
    }
    return await rewrite(state, GitSource, async ({ metadata }) => {
      const old = fromBinary(GitSourceSpecSchema, (await state.get(metadata)).protoSpec);
      if (old.settings === undefined) return undefined;
      const { spec, secrets } = splitCredentials(metadata.id, old);
      for (const [name, value] of secrets) await putCredential(state, spec, name, value);
      const runAs = create(StoredAccountSchema, { name: spec.account, userId: old.userId });
      // Without authentication there is no account to name.
      return { spec: { ...spec, account: old.userId && spec.account, runAs } };
    });
  },
};

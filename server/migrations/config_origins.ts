// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import {
  CONFIG_INPUTS,
  hashAttempt,
  hashUserInputs,
} from "../../controllers/config/generate/config_inputs.ts";
import { readInputs } from "../../lib/cosi/inputs.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { ConfigOriginSchema } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import { readerOf } from "../view/preview/context.ts";
import { type Migration, rewrite } from "./migration.ts";

/**
 * Records the inputs of the machine configurations that releases up to 0.3.0 stored, before a user
 * can change one.
 */
export const configOrigins: Migration = {
  name: "origins of machine configurations",
  run: (state) =>
    rewrite(state, ClusterMachineConfig, async ({ metadata, spec }) => {
      const machine = spec.origin ? undefined : peekResource(state, ClusterMachine, metadata.id);
      if (machine === undefined) return undefined;
      const facts = await readInputs(CONFIG_INPUTS, machine, readerOf(state));
      const origin = spec.generationError === ""
        ? { inputsSha256: hashUserInputs(facts) }
        : { refusedSha256: hashAttempt(machine, facts) };
      return { spec: { ...spec, origin: create(ConfigOriginSchema, origin) } };
    }),
};

// SPDX-License-Identifier: AGPL-3.0-or-later

/** The API operation that gives a form the scenarios of an incarnation, and their stored input. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import * as z from "zod";
import type { Contract } from "../../destiny/input/field.ts";
import { CONVERGE } from "../../destiny/input/stored.ts";
import { Secrets } from "../../destiny/secrets.ts";
import { toJson } from "../../destiny/value.ts";
import { inputOf, inputVersionOf, keepsInputOf } from "../runs/input.ts";
import { ANY_STATUS, getIncarnation, shownInput } from "../store/incarnations.ts";
import { MASKED_VALUES, NAME, TEXT } from "./fields.ts";
import { requireIncarnation } from "./incarnations.ts";
import { operation } from "./operation.ts";
import { describeScenario, SCENARIO as DESCRIBED_SCENARIO } from "./services.ts";

export const LIST_SCENARIOS = operation({
  route: "GET /incarnations/{name}/scenarios",
  right: "incarnation.run",
  name: "incarnation.scenarios",
  summary: "List the scenarios that an incarnation (service instance) can run, with their input",
  input: { name: NAME },
  reply: z.object({
    commit: TEXT,
    items: z.array(DESCRIBED_SCENARIO.extend({
      reusable_input: MASKED_VALUES.optional().describe("Of converge and of a create scenario."),
      input_version: TEXT.optional().describe("The version of reusable_input."),
    })),
    reusable_input: MASKED_VALUES.describe(
      "The input that converge starts from. Secrets are masked.",
    ),
  }),
  async run(call, { name }) {
    await requireIncarnation(call, name);
    const { catalogue, seal } = call.fleet;
    const incarnation = await getIncarnation(call.sql, seal, name, ANY_STATUS);
    const pin = await catalogue.pinService(incarnation.service, incarnation.ref);
    const { scenarios } = await catalogue.service(pin);
    const secrets = new Secrets(() => undefined);
    secrets.hide(incarnation.hidden);
    const show = (contract: Contract = new Map()) =>
      shownInput(toJson(inputOf(incarnation, contract)) as JsonObject, secrets);
    return {
      commit: pin.commit,
      items: [...scenarios.values()].map((scenario, index, all) => ({
        ...describeScenario(scenario, index, all),
        ...keepsInputOf(incarnation, scenario) && {
          reusable_input: show(scenario.input),
          input_version: inputVersionOf(seal, incarnation, scenario),
        },
      })),
      reusable_input: show(scenarios.get(CONVERGE)?.input),
    };
  },
});

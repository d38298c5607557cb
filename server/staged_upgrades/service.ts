// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service for staged upgrades. @module */

import { toJson } from "@bufbuild/protobuf";
import {
  StagedUpgradeService,
  StagedUpgradeSettingsSchema,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { type CallContext, implementService, type Service } from "../../rpc/grpc/service.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { abort, type Control, pause, resume, skip } from "./controls.ts";
import type { StagedUpgrades } from "./staged_upgrades.ts";

/** Creates the service. `upgrades` authorizes each call on the clusters that it concerns. */
export function createStagedUpgradeService(
  upgrades: StagedUpgrades,
  authorizer: Authorizer,
): Service {
  const audit = (call: CallContext, type: "create" | "update", name: string, details: object) =>
    authorizer.audit(call, authorizer.principalOf(call), {
      type,
      resourceType: StagedUpgrade.type,
      resourceId: name,
      details: { staged_upgrade: details },
    });
  const control = async (call: CallContext, name: string, change: Control, details: object) => {
    const upgrade = await upgrades.control(name, authorizer.principalOf(call), change);
    audit(call, "update", upgrade.name, details);
    return upgrade;
  };
  return implementService(StagedUpgradeService, {
    create: async (request, call) => {
      const reply = await upgrades.create(request, authorizer.principalOf(call));
      const { name, spec: { settings, waves } } = reply.upgrade;
      if (!request.dryRun && settings !== undefined && waves.length > 0) {
        const json = toJson(StagedUpgradeSettingsSchema, settings, { useProtoFieldName: true });
        audit(call, "create", name, { settings: json });
      }
      return reply;
    },
    list: ({ name }, call) => {
      const principal = authorizer.principalOf(call);
      return { upgrades: name === "" ? upgrades.list(principal) : [upgrades.get(name, principal)] };
    },
    pause: ({ name }, call) =>
      control(call, name, (spec, { identity }) => pause(spec, `by ${identity}`), {
        action: "pause",
      }),
    resume: ({ name }, call) => control(call, name, resume, { action: "resume" }),
    abort: ({ name }, call) => control(call, name, abort, { action: "abort" }),
    skip: ({ name, cluster }, call) =>
      control(call, name, skip(cluster.trim()), { action: "skip", cluster: cluster.trim() }),
  });
}

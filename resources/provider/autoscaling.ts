// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses and validates the annotations that let the cluster autoscaler resize a machine set.
 *
 * @module
 */

import type { Metadata, Refuse } from "../../lib/cosi/resource.ts";
import {
  type MachineSetSpec,
  MachineSetSpec_MachineAllocation_Type,
} from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../labels.ts";
import { MAX_REQUESTS } from "./machine_request.ts";

/** The prefix of the annotations `min`, `max`, `capacity` and `labels`. */
export const AUTOSCALER_PREFIX = "batuta.altlinux.org/autoscaler-";

/** The names that follow the prefix. */
export const AUTOSCALER_KEYS: readonly string[] = ["min", "max", "capacity", "labels"];

/** The autoscaling settings of a machine set. */
export interface Autoscaling {
  readonly minSize: number;
  readonly maxSize: number;
  /** The capacity and labels of a new node, for scaling up from zero. */
  readonly capacity: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
}

const QUANTITY = /^\d+(?:\.\d+)?(?:[mkMGTP]|[KMGTP]i)?$/;

/**
 * Parses the annotations. Returns `undefined` if they are absent or invalid; errors go to `refuse`.
 */
export function readAutoscaling(
  { metadata, spec }: { metadata: Pick<Metadata, "labels" | "annotations">; spec: MachineSetSpec },
  refuse?: Refuse,
): Autoscaling | undefined {
  const given = new Map(
    Object.entries(metadata.annotations).filter(([name]) => name.startsWith(AUTOSCALER_PREFIX))
      .map(([name, value]) => [name.slice(AUTOSCALER_PREFIX.length), value.trim()]),
  );
  if (given.size === 0) return undefined;
  let isValid = true;
  const fault = (name: string, rule: string): void => {
    isValid = false;
    refuse?.(`metadata.annotations["${AUTOSCALER_PREFIX}${name}"]`, rule, given.get(name));
  };
  const size = (name: string): number => {
    const text = given.get(name) ?? "";
    if (!/^\d+$/.test(text) || Number(text) > MAX_REQUESTS) {
      fault(name, `must be a number from 0 to ${MAX_REQUESTS}`);
    }
    return parseInt(text);
  };
  const pairs = (name: string, value: RegExp, example: string): Record<string, string> => {
    const items = (given.get(name) ?? "").split(/[,\n]/).filter((item) => item.trim() !== "").map((
      item,
    ) => item.split("=").map((part) => part.trim()));
    if (items.some((item) => item.length !== 2 || item[0] === "" || !value.test(item[1] ?? ""))) {
      fault(name, `must be like "${example}"`);
    }
    return Object.fromEntries(items);
  };
  const [minSize, maxSize] = [size("min"), size("max")];
  const capacity = pairs("capacity", QUANTITY, "cpu=4,memory=8Gi");
  const labels = pairs("labels", /^[\w.-]*$/, "zone=a,disk=ssd");
  for (const name of given.keys()) {
    if (!AUTOSCALER_KEYS.includes(name)) {
      fault(name, "must end in min, max, capacity or labels");
    }
  }
  if (minSize > maxSize) fault("max", `must be at least ${minSize}`);
  if ((minSize === 0 || given.has("capacity")) && !(capacity.cpu && capacity.memory)) {
    fault(
      "capacity",
      "must include cpu and memory, which the autoscaler needs to scale up from zero",
    );
  }
  const isCounted = (spec.machineAllocation ?? spec.machineClass)?.allocationType ===
    MachineSetSpec_MachineAllocation_Type.Static;
  if (!isCounted || LABEL_CONTROL_PLANE_ROLE in metadata.labels) {
    fault("max", "requires a worker machine set with a machine class and a fixed machine count");
  }
  return isValid ? { minSize, maxSize, capacity, labels } : undefined;
}

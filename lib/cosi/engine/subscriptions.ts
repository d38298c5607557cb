// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Subscribes a controller to the kinds that it watches, and maps watch events to its items.
 *
 * @module
 */

import type { Controller } from "../controller.ts";
import type { Kind, ResourceType } from "../resource.ts";
import type { RawResource } from "../state/raw_resource.ts";
import type { StateEvent } from "../state/state.ts";
import type { Mapped } from "../inputs.ts";
import type { KindSubscriber } from "./kind_watch.ts";
import {
  canAffectPlan,
  type Cause,
  itemOf,
  itemOfOutput,
  requeueForInput,
  type Requeuer,
} from "./triggers.ts";

/** A kind and its subscriber. */
export interface Subscription {
  readonly kind: Kind;
  readonly subscriber: KindSubscriber;
}

/** The roles of one kind for a controller; a kind can have several roles. */
interface Roles {
  readonly type: ResourceType;
  readonly isPrimary: boolean;
  readonly isOutput: boolean;
  readonly inputs: readonly Mapped[];
}

/** The subscriptions of a controller. */
export function subscriptionsOf(
  controller: Controller,
  requeuerOf: (cause: Cause) => Requeuer,
): readonly Subscription[] {
  const resync = requeuerOf("resync");
  return rolesOf(controller).map((roles) => {
    const wakes = requeuerOf(roles.type);
    return {
      kind: { namespace: roles.type.namespace, type: roles.type.type },
      subscriber: {
        onSnapshot: (resources, first) => onSnapshot(controller, roles, resync, resources, first),
        onEvent: (event) => onEvent(controller, roles, wakes, event),
      },
    };
  });
}

function onSnapshot(
  { name, output }: Controller,
  { isPrimary, isOutput, inputs }: Roles,
  wakes: Requeuer,
  resources: readonly RawResource[],
  first: boolean,
): void {
  if (isPrimary) { for (const { metadata } of resources) wakes.item(metadata.id, true); }
  if (isOutput) {
    // This includes outputs whose primary was deleted while no watch was open.
    for (const resource of resources) {
      const id = itemOf(output.primaryLabel, name, resource);
      if (id !== undefined) wakes.item(id, true);
    }
  }
  // Resources deleted while the watch was down are not in the snapshot, so requeue every item.
  if (!first) wakes.everything();
  if (!inputs.some(({ held }) => held)) return;
  for (const { metadata: { id, finalizers } } of resources) {
    if (finalizers.includes(name)) wakes.item(id, true);
  }
}

function onEvent(
  { name, output }: Controller,
  { isPrimary, isOutput, inputs }: Roles,
  wakes: Requeuer,
  event: StateEvent,
): void {
  if (isOutput) {
    const id = itemOfOutput(output, name, event);
    if (id !== undefined) wakes.item(id);
  }
  if (!canAffectPlan(event)) return;
  const { id, owner } = event.resource.metadata;
  if (isPrimary) wakes.item(id);
  // The input is the controller's own output. The controller made this change, so skip it.
  if (isOutput && owner === name) return;
  for (const input of inputs) requeueForInput(input, event, wakes);
}

function rolesOf(controller: Controller): readonly Roles[] {
  const primary = controller.shape === "collector" ? undefined : controller.primary;
  const output = controller.output.type;
  const types = new Map<string, ResourceType>();
  for (const type of [primary, output, ...controller.mapped.map((input) => input.type)]) {
    if (type !== undefined) types.set(`${type.namespace}/${type.type}`, type);
  }
  return [...types.values()].map((type) => ({
    type,
    isPrimary: primary !== undefined && isSameKind(primary, type),
    isOutput: isSameKind(output, type),
    inputs: controller.mapped.filter((input) => isSameKind(input.type, type)),
  }));
}

function isSameKind(a: Kind, b: Kind): boolean {
  return a.type === b.type && a.namespace === b.namespace;
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes a large fleet of stored resources, which costs far less than simulating its machines. @module */

import { fromJsonString, toBinary, toJsonString } from "@bufbuild/protobuf";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { IDLE_RUNTIME } from "../../../server/view/lists/testing.ts";
import type { CtlTarget } from "./ctl.ts";
import type { Fixture } from "../world/fixture.ts";
import { CLUSTER } from "../world/world.ts";

/** Renames the cluster and the machines in a text. */
function renamed(text: string, copy: number): string {
  return text.replace(new RegExp(`\\b${CLUSTER}\\b`, "g"), `copy${copy}`)
    .replace(/\b[0-9a-f]{8}(?=(?:-[0-9a-f]{4}){3}-0{8})/g, `f${String(copy).padStart(7, "0")}`)
    .replace(/\b(?:cp|worker|spare)-\d+\b/g, `$&x${copy}`);
}

/**
 * Adds copies of the cluster and of all machines under other names, and returns a server for them
 * that runs no controller.
 */
export async function copyFleet({ site, world }: Fixture, copies: number): Promise<CtlTarget> {
  const all = CATALOGUE.flatMap((type) => world.state.snapshot(type).map((raw) => ({ type, raw })));
  const added = all.filter(({ raw: { metadata } }) => renamed(metadata.id, 0) !== metadata.id)
    .flatMap(({ type: { schema }, raw }) => {
      const spec = toJsonString(schema, raw.decode(schema));
      const { id, labels } = raw.metadata;
      return Array.from({ length: copies }, (_, copy) =>
        new RawResource(
          { ...raw.metadata, ...JSON.parse(renamed(JSON.stringify({ id, labels }), copy)) },
          toBinary(schema, fromJsonString(schema, renamed(spec, copy))),
        ));
    });
  site.runsController = () => false;
  await site.stopServer();
  await world.restore([...all.map(({ raw }) => raw), ...added]);
  const { api, syncRequests: requests } = await site.user.client.connect();
  const services = api.createServices({ runtime: IDLE_RUNTIME, requests });
  return { services, clock: world.clock, step: () => world.clock.tick(100) };
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/** A fixture in which a test creates further clusters. @module */

import { type Fixture, startFixture } from "../world/fixture.ts";

/** The versions of `cluster create` and of a template. The spares run this Talos. */
export const VERSIONS = { talos: "1.13.0", kubernetes: "1.34.1" };

/** Starts the cluster `one` of a single machine, the spares, and a server that bootstraps etcd. */
export async function startWithSpares(
  spares: number,
  prepare: (fixture: Fixture) => void = () => {},
): Promise<Fixture> {
  const fixture = await startFixture({ controlPlanes: 1, workers: 0, spares });
  const { site } = fixture;
  site.extraControllers = [...site.extraControllers, "cluster.ClusterBootstrapStatus"];
  fixture.commandTimeoutMinutes = 60;
  prepare(fixture);
  await fixture.restartServer();
  await fixture.wait(0.5);
  return fixture;
}

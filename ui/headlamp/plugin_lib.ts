// SPDX-License-Identifier: AGPL-3.0-or-later

/** Type declarations for the parts of Headlamp's plugin API that this plugin uses. @module */

import type { ReactNode } from "react";

/** The Kubernetes object of a details page; `null` while it loads. */
export type ShownObject = {
  readonly kind: string;
  readonly jsonData?: {
    readonly status?: { readonly nodeInfo?: { readonly systemUUID?: string } };
  };
} | null;

interface PluginLib {
  readonly ReactRouter: {
    useHistory(): {
      push(to: string): void;
      replace(to: string): void;
      createHref(to: { pathname: string }): string;
    };
    useLocation(): { readonly search: string };
  };
  readonly MuiMaterial: { useTheme(): { readonly palette: { readonly mode: "light" | "dark" } } };
  registerRoute(route: {
    path: string;
    name: string;
    exact: boolean;
    isFullWidth: boolean;
    useClusterURL: boolean;
    noAuthRequired: boolean;
    sidebar: { item: string; sidebar: "HOME" };
    component(): ReactNode;
  }): void;
  registerSidebarEntry(
    entry: {
      name: string;
      label: string;
      url: string;
      icon: string;
      useClusterURL: boolean;
      sidebar: "HOME" | "IN-CLUSTER";
    },
  ): void;
  registerDetailsViewSection(section: (props: { resource: ShownObject }) => ReactNode): void;
}

/** Headlamp's plugin API. Headlamp sets this global before it runs a plugin. */
export const pluginLib: PluginLib = Reflect.get(globalThis, "pluginLib");

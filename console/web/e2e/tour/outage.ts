import { allowErrors, type Stop, startCluster, type Tour } from "../harness";

/** Each stop kills what is left of these nodes, so their order matters. */
function stop(dead: number[], name: string, path: string): Stop {
  return {
    name: `${dead.length}-dead-${name}`,
    path: async (cluster) => {
      for (const { node } of cluster.info.processes) if (dead.includes(node)) await cluster.kill(node);
      return path;
    },
    async open(page) {
      allowErrors(page, /Failed to load resource/);
      await page
        .getByText(dead.length > 1 ? "The cluster is unavailable" : /Node 3 has been unreachable/)
        .first()
        .waitFor();
    },
  };
}

export const tour: Tour = {
  ownCluster: () => startCluster(),
  stops: [
    stop([3], "overview", "/cluster"),
    stop([3], "nodes", "/cluster/nodes"),
    stop([3], "audit", "/cluster/audit"),
    stop([3], "statement", "/projects/:project/usage/statement"),
    stop([3], "prices", "/cluster/billing/prices"),
    stop([3], "invitations", "/access/login/invitations"),
    stop([3, 2], "any-page", "/cluster"),
    { ...stop([3, 2], "login", "/"), loggedOut: true },
  ],
};

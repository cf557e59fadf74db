// SPDX-License-Identifier: Apache-2.0
//
// Carries out a ConvergenceWork on an engine. The daemon and the simulator both use it.
#ifndef METARING_KVNODE_CLUSTER_CONVERGENCE_DRIVER_H_
#define METARING_KVNODE_CLUSTER_CONVERGENCE_DRIVER_H_

#include <functional>

#include "kvnode/cluster/convergence.h"
#include "kvnode/strong/engine.h"

namespace metaring::cluster {

// Call it on the engine's loop. `on_created` is called there for each replica that becomes durable.
// What the engine refuses is left for the next plan.
void PerformConvergence(strong::Engine& engine, const MapView& view, const ConvergenceWork& work,
                        const std::function<void(GroupId)>& on_created);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_CONVERGENCE_DRIVER_H_

//! Borrowed, typed views over the JSON of a pod, so that a mistyped field does not compile.
//!
//! A view is a reference: it neither decodes nor allocates. Its methods have the names of the fields in
//! `k8s-openapi`. The view of a missing object is empty, so a chain of calls needs no checks on the way.
//!
//! Only the fields that something reads are declared. A test holds the name and the type of each, at every place where
//! its view occurs, against the types of `k8s-openapi`.
//!
//! ```
//! use quorate_resources::{Object, pod::view};
//! let pod = Object::from_value(serde_json::json!({
//!     "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web" },
//!     "spec": { "hostPID": true, "containers": [{ "name": "main" }] },
//! }))?;
//! let spec = view::spec(&pod);
//! assert_eq!(spec.host_pid(), Some(true));
//! assert!(spec.containers().all(|it| it.security_context().privileged().is_none()));
//! assert!(!view::status(&pod).has_ended());
//! # Ok::<(), quorate_resources::FieldError>(())
//! ```

pub mod edit;
mod field;
mod meaning;
#[cfg(test)]
mod tests;

pub use field::{Entries, Field, Items};
pub use meaning::{ContainerList, ResourceList};

use crate::Object;
use field::views;
use serde_json::Value;

/// The `spec` of a pod.
#[inline]
#[must_use]
pub fn spec(pod: &Object) -> PodSpec<'_> {
    PodSpec(pod.body.get("spec").unwrap_or(&Value::Null))
}

/// The `status` of a pod.
#[inline]
#[must_use]
pub fn status(pod: &Object) -> PodStatus<'_> {
    PodStatus(pod.body.get("status").unwrap_or(&Value::Null))
}

views! {
    /// The template from which a workload makes pods.
    PodTemplateSpec {
        metadata "metadata": ObjectMeta<'a>,
        spec "spec": PodSpec<'a>,
    }
    /// The metadata of a template.
    ObjectMeta {
        annotations "annotations": Entries<'a>,
    }
    /// The specification of a pod.
    PodSpec {
        active_deadline_seconds "activeDeadlineSeconds": Option<i64>,
        affinity "affinity": Affinity<'a>,
        containers "containers": Items<'a, Container<'a>>,
        ephemeral_containers "ephemeralContainers": Items<'a, Container<'a>>,
        host_ipc "hostIPC": Option<bool>,
        host_network "hostNetwork": Option<bool>,
        host_pid "hostPID": Option<bool>,
        host_users "hostUsers": Option<bool>,
        image_pull_secrets "imagePullSecrets": Items<'a, Named<'a>>,
        init_containers "initContainers": Items<'a, Container<'a>>,
        node_name "nodeName": Option<&'a str>,
        os "os": Named<'a>,
        overhead "overhead": Entries<'a>,
        priority_class_name "priorityClassName": Option<&'a str>,
        resource_claims "resourceClaims": Items<'a, Opaque<'a>>,
        resources "resources": ResourceRequirements<'a>,
        runtime_class_name "runtimeClassName": Option<&'a str>,
        scheduler_name "schedulerName": Option<&'a str>,
        scheduling_gates "schedulingGates": Items<'a, Named<'a>>,
        security_context "securityContext": PodSecurityContext<'a>,
        service_account "serviceAccount": Option<&'a str>,
        service_account_name "serviceAccountName": Option<&'a str>,
        topology_spread_constraints "topologySpreadConstraints": Items<'a, Opaque<'a>>,
        volumes "volumes": Items<'a, Volume<'a>>,
    }
    /// An object of which only the name is read, such as a reference to a Secret.
    Named {
        name "name": Option<&'a str>,
    }
    /// An object that is only looked for, or decoded as a whole.
    Opaque {}

    /// An ordinary, init or ephemeral container.
    Container {
        env "env": Items<'a, EnvVar<'a>>,
        env_from "envFrom": Items<'a, EnvFromSource<'a>>,
        image "image": Option<&'a str>,
        lifecycle "lifecycle": Lifecycle<'a>,
        liveness_probe "livenessProbe": Handler<'a>,
        name "name": Option<&'a str>,
        ports "ports": Items<'a, ContainerPort<'a>>,
        readiness_probe "readinessProbe": Handler<'a>,
        resources "resources": ResourceRequirements<'a>,
        restart_policy "restartPolicy": Option<&'a str>,
        security_context "securityContext": SecurityContext<'a>,
        startup_probe "startupProbe": Handler<'a>,
    }
    /// A port of a container.
    ContainerPort {
        container_port "containerPort": Option<i64>,
        host_ip "hostIP": Option<&'a str>,
        host_port "hostPort": Option<i64>,
        protocol "protocol": Option<&'a str>,
    }
    /// An environment variable.
    EnvVar {
        value_from "valueFrom": EnvVarSource<'a>,
    }
    /// Where the value of an environment variable comes from.
    EnvVarSource {
        config_map_key_ref "configMapKeyRef": Named<'a>,
        secret_key_ref "secretKeyRef": Named<'a>,
    }
    /// An object whose keys become environment variables.
    EnvFromSource {
        config_map_ref "configMapRef": Named<'a>,
        secret_ref "secretRef": Named<'a>,
    }
    /// The hooks of a container.
    Lifecycle {
        post_start "postStart": Handler<'a>,
        pre_stop "preStop": Handler<'a>,
    }
    /// A probe or a hook.
    Handler {
        http_get "httpGet": NetworkAction<'a>,
        tcp_socket "tcpSocket": NetworkAction<'a>,
    }
    /// The connection that a probe or a hook makes.
    NetworkAction {
        host "host": Option<&'a str>,
    }
    /// The resources of a container, or of a pod as a whole.
    ResourceRequirements {
        limits "limits": Entries<'a>,
        requests "requests": Entries<'a>,
    }

    /// The security context of a pod. [`Self::common`] has the fields that containers have too.
    PodSecurityContext {
        fs_group "fsGroup": Option<i64>,
        supplemental_groups "supplementalGroups": Items<'a, Option<i64>>,
        sysctls "sysctls": Items<'a, Named<'a>>,
    }
    /// The security context of a container. [`Self::common`] has the fields that pods have too.
    SecurityContext {
        allow_privilege_escalation "allowPrivilegeEscalation": Option<bool>,
        capabilities "capabilities": Capabilities<'a>,
        privileged "privileged": Option<bool>,
        proc_mount "procMount": Option<&'a str>,
    }
    /// The fields that the security contexts of both pods and containers have.
    CommonSecurityContext {
        app_armor_profile "appArmorProfile": Profile<'a>,
        run_as_group "runAsGroup": Option<i64>,
        run_as_non_root "runAsNonRoot": Option<bool>,
        run_as_user "runAsUser": Option<i64>,
        se_linux_options "seLinuxOptions": SeLinuxOptions<'a>,
        seccomp_profile "seccompProfile": Profile<'a>,
        windows_options "windowsOptions": WindowsOptions<'a>,
    }
    /// The capabilities that a container adds and drops.
    Capabilities {
        add "add": Items<'a, Option<&'a str>>,
        drop "drop": Items<'a, Option<&'a str>>,
    }
    /// An AppArmor or seccomp profile.
    Profile {
        type_ "type": Option<&'a str>,
    }
    /// An SELinux label.
    SeLinuxOptions {
        role "role": Option<&'a str>,
        type_ "type": Option<&'a str>,
        user "user": Option<&'a str>,
    }
    /// The settings for Windows nodes.
    WindowsOptions {
        host_process "hostProcess": Option<bool>,
    }

    /// A volume, which has one source.
    Volume {
        azure_file "azureFile": SecretNameSource<'a>,
        cephfs "cephfs": SecretRefSource<'a>,
        cinder "cinder": SecretRefSource<'a>,
        config_map "configMap": Named<'a>,
        csi "csi": CsiSource<'a>,
        downward_api "downwardAPI": Opaque<'a>,
        empty_dir "emptyDir": Opaque<'a>,
        ephemeral "ephemeral": EphemeralSource<'a>,
        flex_volume "flexVolume": SecretRefSource<'a>,
        glusterfs "glusterfs": GlusterfsSource<'a>,
        host_path "hostPath": Opaque<'a>,
        image "image": Opaque<'a>,
        iscsi "iscsi": SecretRefSource<'a>,
        name "name": Option<&'a str>,
        persistent_volume_claim "persistentVolumeClaim": ClaimSource<'a>,
        projected "projected": ProjectedSource<'a>,
        rbd "rbd": SecretRefSource<'a>,
        scale_io "scaleIO": SecretRefSource<'a>,
        secret "secret": SecretNameSource<'a>,
        storageos "storageos": SecretRefSource<'a>,
    }
    /// The source of a volume that has the name of a Secret.
    SecretNameSource {
        secret_name "secretName": Option<&'a str>,
    }
    /// The source of a volume that has a reference to a Secret.
    SecretRefSource {
        secret_ref "secretRef": Named<'a>,
    }
    /// The source of an inline CSI volume.
    CsiSource {
        node_publish_secret_ref "nodePublishSecretRef": Named<'a>,
    }
    /// The source of a generic ephemeral volume.
    EphemeralSource {
        volume_claim_template "volumeClaimTemplate": Opaque<'a>,
    }
    /// The source of a Glusterfs volume.
    GlusterfsSource {
        endpoints "endpoints": Option<&'a str>,
    }
    /// The source of a volume that is a PersistentVolumeClaim.
    ClaimSource {
        claim_name "claimName": Option<&'a str>,
    }
    /// The source of a projected volume.
    ProjectedSource {
        sources "sources": Items<'a, VolumeProjection<'a>>,
    }
    /// One part of a projected volume.
    VolumeProjection {
        cluster_trust_bundle "clusterTrustBundle": Opaque<'a>,
        config_map "configMap": Named<'a>,
        pod_certificate "podCertificate": Opaque<'a>,
        secret "secret": Named<'a>,
        service_account_token "serviceAccountToken": Opaque<'a>,
    }

    /// The affinities of a pod.
    Affinity {
        pod_affinity "podAffinity": PodAffinity<'a>,
        pod_anti_affinity "podAntiAffinity": PodAffinity<'a>,
    }
    /// The affinity or anti-affinity to other pods.
    PodAffinity {
        preferred_during_scheduling_ignored_during_execution
            "preferredDuringSchedulingIgnoredDuringExecution": Items<'a, WeightedPodAffinityTerm<'a>>,
        required_during_scheduling_ignored_during_execution
            "requiredDuringSchedulingIgnoredDuringExecution": Items<'a, PodAffinityTerm<'a>>,
    }
    /// A preferred term.
    WeightedPodAffinityTerm {
        pod_affinity_term "podAffinityTerm": PodAffinityTerm<'a>,
    }
    /// A set of other pods.
    PodAffinityTerm {
        namespace_selector "namespaceSelector": Opaque<'a>,
        namespaces "namespaces": Items<'a, Option<&'a str>>,
    }

    /// The status of a pod.
    PodStatus {
        conditions "conditions": Items<'a, PodCondition<'a>>,
        container_statuses "containerStatuses": Items<'a, ContainerStatus<'a>>,
        init_container_statuses "initContainerStatuses": Items<'a, ContainerStatus<'a>>,
        nominated_node_name "nominatedNodeName": Option<&'a str>,
        phase "phase": Option<&'a str>,
        reason "reason": Option<&'a str>,
        start_time "startTime": Option<&'a str>,
    }
    /// A condition of a pod.
    PodCondition {
        last_transition_time "lastTransitionTime": Option<&'a str>,
        message "message": Option<&'a str>,
        observed_generation "observedGeneration": Option<i64>,
        reason "reason": Option<&'a str>,
        status "status": Option<&'a str>,
        type_ "type": Option<&'a str>,
    }
    /// The status of a container.
    ContainerStatus {
        allocated_resources "allocatedResources": Entries<'a>,
        name "name": Option<&'a str>,
        resources "resources": ResourceRequirements<'a>,
    }
}

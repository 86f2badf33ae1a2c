//! The built-in kinds, which are types of [`k8s_openapi`]. That crate also has the types of their fields.

#[doc(no_inline)]
pub use quorate_kinds::{
    APIService, CSIDriver, CSINode, CSIStorageCapacity, CertificateSigningRequest, ClusterRole,
    ClusterRoleBinding, ConfigMap, ContainerStatus, ControllerRevision, CronJob,
    CustomResourceDefinition, DaemonSet, Deployment, DeviceClass, EndpointSlice, Endpoints, Event,
    FlowSchema, HorizontalPodAutoscaler, IPAddress, Ingress, IngressClass, Job, LabelSelector,
    Lease, LimitRange, MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding,
    MutatingWebhookConfiguration, Namespace, NetworkPolicy, Node, NodeAffinity, NodeSelector,
    PersistentVolume, PersistentVolumeClaim, Pod, PodDisruptionBudget, PodSpec, PodTemplate,
    PriorityClass, PriorityLevelConfiguration, ReplicaSet, ReplicationController, ResourceClaim,
    ResourceClaimTemplate, ResourceQuota, ResourceSlice, Role, RoleBinding, RuntimeClass, Secret,
    Service, ServiceAccount, ServiceCIDR, StatefulSet, StorageClass, Taint, Toleration,
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding, ValidatingWebhookConfiguration,
    VolumeAttachment, VolumeAttributesClass, k8s_openapi,
};
#[doc(inline)]
pub use quorate_kinds::{defined, runtime_class};

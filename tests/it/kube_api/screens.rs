//! kubectl's words, by version, and what `apply` takes away.

use stormglass_kube::release::Release;

use super::*;

/// Runs lines of kubectl one after the other; gives what each printed.
fn typed(release: Release, lines: Vec<&'static str>, files: &'static [(&'static str, &'static str)]) -> Vec<String> {
    let bench = bench(5, ApiServerConfig::default());
    let kinds = bench.server.with_store(|store| store.kinds().clone());
    bench.run(async move {
        let kubectl = Kubectl::new(Client::new(API), kinds).of(release);
        let mut printed = Vec::new();
        for line in lines {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let out = Mutex::new(String::new());
            let find = |name: &str| files.iter().find(|(file, _)| *file == name).map(|(_, text)| (*text).to_owned());
            let done = kubectl.run(&words, &find, &|text: &str| lock(&out).push_str(text)).await;
            let error = done.err().map_or(String::new(), |error| format!("! {error}"));
            printed.push(lock(&out).clone() + &error);
        }
        printed
    })
}

#[test]
fn apply_takes_away_what_the_manifest_had_and_has_no_more() {
    const BEFORE: &str = "
        {apiVersion: apps/v1, kind: Deployment, metadata: {name: web, labels: {team: a, tier: x}}, spec: {
          selector: {matchLabels: {app: web}}, strategy: {type: RollingUpdate}, template: {metadata: {labels: {app: web}},
          spec: {nodeSelector: {disk: ssd}, containers: [{name: main, image: nginx, tty: true}, {name: aside, image: nginx}]}}}}";
    const AFTER: &str = "
        {apiVersion: apps/v1, kind: Deployment, metadata: {name: web, labels: {tier: x}}, spec: {
          selector: {matchLabels: {app: web}}, strategy: {type: Recreate}, template: {metadata: {labels: {app: web}},
          spec: {containers: [{name: main, image: nginx}]}}}}";
    const SEEN: &str = "get deploy web -o jsonpath={.metadata.labels}|{.spec.replicas}|{.spec.strategy}|\
        {.spec.template.spec.nodeSelector}|{.spec.template.spec.containers[*].name}|{.spec.template.spec.containers[*].tty}";
    let lines = vec![
        "apply -f before",
        "label deploy web mine=yes",
        "scale deploy web --replicas=2",
        SEEN,
        "apply -f after",
        SEEN,
        "apply -f after",
    ];
    let printed = typed(Release::default(), lines, &[("before", BEFORE), ("after", AFTER)]);
    let rolling = r#"{"rollingUpdate":{"maxSurge":"25%","maxUnavailable":"25%"},"type":"RollingUpdate"}"#;
    let want = [
        "deployment.apps/web created\n".to_owned(),
        "deployment.apps/web labeled\n".to_owned(),
        "deployment.apps/web scaled\n".to_owned(),
        format!(r#"{{"mine":"yes","team":"a","tier":"x"}}|2|{rolling}|{{"disk":"ssd"}}|main aside|true"#),
        "deployment.apps/web configured\n".to_owned(),
        r#"{"mine":"yes","tier":"x"}|2|{"type":"Recreate"}||main|"#.to_owned(),
        "deployment.apps/web unchanged\n".to_owned(),
    ];
    assert_eq!(printed, want);
}

#[test]
fn one_object_that_is_refused_does_not_keep_the_others_away() {
    const A: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}";
    const B: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: b}}";
    const LOST: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: nowhere}}";
    let lines = vec!["create -f a", "create -f a -f b", "apply -f lost -f a -f b"];
    let want = [
        "configmap/a created\n",
        "configmap/b created\n! Error from server (AlreadyExists): error when creating \"a\": configmaps \"a\" already exists",
        "configmap/a configured\nconfigmap/b configured\n\
         ! Error from server (NotFound): error when creating \"lost\": namespaces \"nowhere\" not found",
    ];
    assert_eq!(typed(Release::default(), lines, &[("a", A), ("b", B), ("lost", LOST)]), want);
}

#[test]
fn delete_gives_up_at_its_timeout() {
    const MAPS: &str = "
        {apiVersion: v1, kind: ConfigMap, metadata: {name: stays, finalizers: [a.b/c]}}
---
        {apiVersion: v1, kind: ConfigMap, metadata: {name: goes}}";
    let lines = vec![
        "create -f maps",
        "delete cm goes --timeout=5s",
        "delete cm stays --timeout=5s",
        "delete cm stays --timeout=x",
    ];
    let want = [
        "configmap \"goes\" deleted\n",
        "configmap \"stays\" deleted\n! error: timed out waiting for the condition on configmaps/stays",
        "! error: invalid duration \"x\"",
    ];
    assert_eq!(typed(Release(33), lines, &[("maps", MAPS)])[1..], want);
}

#[test]
fn words_are_those_of_the_version() {
    const LB: &str = "
        {apiVersion: v1, kind: Service, metadata: {name: lb}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
---
        {apiVersion: v1, kind: Service, metadata: {name: own}, spec: {ports: [{port: 80}]}}
---
        {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: lb-1}, addressType: IPv4,
          ports: [{port: 80}], endpoints: [{addresses: [10.1.0.1]}, {addresses: [10.1.0.2]}]}
---
        {apiVersion: v1, kind: Namespace, metadata: {name: other}}
---
        {apiVersion: v1, kind: Pod, metadata: {name: stays, finalizers: [a.b/c]}, spec: {containers: [{name: c, image: nginx}]}}";
    let lines = vec![
        "create -f lb",
        "get svc lb --no-headers",
        "get svc own --no-headers",
        "get endpointslices",
        "delete pod stays --wait=false",
        "describe pod stays",
        "delete ns other --wait=false",
    ];
    for (release, place) in [(34, " from default namespace"), (33, "")] {
        let printed = typed(Release(release), lines.clone(), &[("lb", LB)]);
        let cells = |at: usize| printed[at].split_whitespace().collect::<Vec<_>>();
        assert_eq!((cells(1)[3], cells(2)[3]), ("<pending>", "<none>"), "{printed:?}");
        assert_eq!(cells(3)[..5], ["NAME", "ADDRESSTYPE", "PORTS", "ENDPOINTS", "AGE"]);
        assert_eq!(cells(3)[5..9], ["lb-1", "IPv4", "80", "10.1.0.1,10.1.0.2"]);
        assert_eq!(printed[4], format!("pod \"stays\" deleted{place}\n"));
        assert!(printed[5].contains("Terminating (lasts 0s)"), "{}", printed[5]);
        assert!(printed[5].contains("Termination Grace Period:"), "{}", printed[5]);
        assert_eq!(printed[6], "namespace \"other\" deleted\n", "it is in none itself");
    }
}

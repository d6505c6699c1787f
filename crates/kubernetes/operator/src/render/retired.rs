//! The ConfigMap that lists for each pod the last incarnation that left the ring.
//!
//! A node gets the key `nodes` in its environment when it starts, as the value of its setting `cluster.retired`. The
//! other keys, one for each pod, say the same to people and to the operator.

use std::collections::BTreeMap;

use dynamo_operator_planner::PodId;

/// The key that nodes read. No pod has this name, because pods' names end in a number.
pub(super) const NODES_KEY: &str = "nodes";

/// The ConfigMap's name.
pub fn config_map_name(cluster: &str) -> String {
    format!("{cluster}-retired")
}

/// The ConfigMap's data for these incarnations.
pub fn data(incarnations: &BTreeMap<PodId, u64>) -> BTreeMap<String, String> {
    let of_node = |(pod, incarnation): (&PodId, &u64)| format!("{{name: {pod}, life: {incarnation}}}");
    let nodes: Vec<String> = incarnations.iter().map(of_node).collect();
    let mut data: BTreeMap<_, _> =
        incarnations.iter().map(|(pod, incarnation)| (pod.to_string(), incarnation.to_string())).collect();
    data.insert(NODES_KEY.to_owned(), format!("[{}]", nodes.join(", ")));
    data
}

/// The incarnations in the ConfigMap's data, by pod, as text.
pub fn incarnations(data: &BTreeMap<String, String>) -> impl Iterator<Item = (&String, &String)> {
    data.iter().filter(|(key, _)| *key != NODES_KEY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_and_people_are_told_the_same() {
        let named = BTreeMap::from([(PodId::new("shop-a", 2), 7), (PodId::new("shop-b", 0), 1_700_000_000_000)]);
        let data = data(&named);
        let read: BTreeMap<_, _> = incarnations(&data)
            .map(|(pod, incarnation)| (pod.parse::<PodId>().unwrap(), incarnation.parse::<u64>().unwrap()))
            .collect();
        assert_eq!(read, named);
        let nodes: Vec<BTreeMap<String, serde_yaml::Value>> = serde_yaml::from_str(&data[NODES_KEY]).unwrap();
        assert_eq!((nodes[0]["name"].as_str(), nodes[0]["life"].as_u64()), (Some("shop-a-2"), Some(7)));
        assert_eq!(nodes.len(), 2);
        assert_eq!(super::data(&BTreeMap::new())[NODES_KEY], "[]");
    }
}

//! Parses and checks the flags that name regions: `--region`, `--link` and `--credentials`.

use dynamo_table_layer::regions::{REGIONS_MAX, check_region_name};

use crate::failure::Failure;

/// Parses a region's name.
pub fn region_name(text: &str) -> Result<String, String> {
    check_region_name(text)?;
    Ok(text.to_owned())
}

/// Parses `NAME=VALUE`: a region, and an endpoint or a folder.
pub fn region_and_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !value.is_empty() => Ok((region_name(name)?, value.to_owned())),
        _ => Err("give a region, = and a place".to_owned()),
    }
}

/// Refuses links that can't all work.
pub fn check_links(region: &str, links: &[(String, String)]) -> Result<(), Failure> {
    let refuse = |why: String| Err(Failure::usage(format!("{why}. Nothing was started")));
    for (index, (name, _)) in links.iter().enumerate() {
        if name == region {
            return refuse(format!(
                "--link {name}: that is this cluster's own name, and each region needs another one"
            ));
        }
        if links[..index].iter().any(|(earlier, _)| earlier == name) {
            return refuse(format!("--link {name} is given twice"));
        }
    }
    // The cluster itself is one of the regions.
    if links.len() >= REGIONS_MAX {
        return refuse(format!("a region has at most {} links", REGIONS_MAX - 1));
    }
    Ok(())
}

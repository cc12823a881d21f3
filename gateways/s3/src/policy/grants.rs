//! What a user is granted on buckets, said as a policy.

use super::{ARN, Listed, Policy, PolicyError, Statement, fits, fits_some};

/// How much may be done with a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketAccess {
    /// Nothing, whatever else allows it.
    Barred,
    /// List it, and read its objects and settings.
    Read,
    /// Also write, tag and remove objects.
    Write,
    /// Everything.
    Own,
}

const LIST_BUCKETS: &str = "listallmybuckets";

fn statement(allows: bool, actions: &[&str], resources: Vec<String>) -> Statement {
    let listed = |items| Listed { items, is_exception: false };
    let actions = listed(actions.iter().map(|it| (*it).to_owned()).collect());
    Statement {
        allows,
        principals: None,
        actions,
        resources: listed(resources),
        conditions: Vec::new(),
    }
}

fn granted((access, buckets): (BucketAccess, &str)) -> Statement {
    let actions: &[_] = match access {
        BucketAccess::Read => &["get*", "list*"],
        BucketAccess::Write => &[
            "get*",
            "list*",
            "putobject",
            "putobject*tagging",
            "deleteobject*",
            "abortmultipartupload",
        ],
        BucketAccess::Own | BucketAccess::Barred => &["*"],
    };
    statement(
        access != BucketAccess::Barred,
        actions,
        vec![format!("{ARN}{buckets}"), format!("{ARN}{buckets}/*")],
    )
}

impl Policy {
    /// Grants on a bucket or on those whose names fit `PREFIX*`, and policies, as one.
    pub(crate) fn of_user(
        grants: &[(BucketAccess, &str)],
        policies: &[&str],
    ) -> Result<Self, PolicyError> {
        let mut all = vec![statement(true, &[LIST_BUCKETS], vec!["*".to_owned()])];
        all.extend(grants.iter().copied().map(granted));
        for text in policies {
            all.extend(Self::of_key(text)?.0);
        }
        Ok(Self(all))
    }

    /// Whether it allows everything.
    pub(crate) fn is_unlimited(&self) -> bool {
        self.0.iter().all(|it| it.allows) && self.0.contains(&granted((BucketAccess::Own, "*")))
    }

    /// Whether it may allow anything with a bucket.
    pub(crate) fn mentions(&self, bucket: &str) -> bool {
        let (whole, within) = (format!("{ARN}{bucket}"), format!("{ARN}{bucket}/"));
        let mut allowing =
            self.0.iter().filter(|it| it.allows && it.actions.items != [LIST_BUCKETS]);
        allowing.any(|it| {
            it.resources.has(|pattern| fits(pattern, &whole) || fits_some(pattern, &within))
        }) && !self.0.contains(&granted((BucketAccess::Barred, bucket)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Action, Facts, Resource, Verdict};
    use super::*;

    #[test]
    fn a_folder_is_allowed_only_if_every_key_in_it_is() {
        let keys = ["", "a", "a/", "a/1", "a/x", "a/x/", "a/x/1", "ab", "b/", "b/1"];
        let patterns = ["*", "a*", "a/*", "a/?", "a/x/*", "*/1", "a/"];
        let (action, facts) = (Action::DELETE_OBJECT, Facts::of_key(Some("ann")));
        let at = |key| Resource { bucket: "b", key: Some(key) };
        let all = |allows| {
            patterns.into_iter().flat_map(move |pattern| {
                [false, true].map(|is_exception| Statement {
                    resources: Listed { items: vec![format!("{ARN}b/{pattern}")], is_exception },
                    ..statement(allows, &["*"], Vec::new())
                })
            })
        };
        let mut allowed = 0;
        for policy in
            all(true).flat_map(|one| all(false).map(move |other| Policy(vec![one.clone(), other])))
        {
            for folder in keys
                .iter()
                .filter(|it| policy.judge_below(action, &at(it), &facts) == Verdict::Allowed)
            {
                allowed += 1;
                for key in keys.iter().filter(|key| key.starts_with(folder)) {
                    assert_eq!(
                        policy.judge(action, &at(key), &facts),
                        Verdict::Allowed,
                        "{key} in {policy:?}"
                    );
                }
            }
        }
        assert!(allowed > 100, "{allowed}");
    }
}
